from __future__ import annotations

from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from scaler.errors import InputError
from scaler.inventory import host_lists


@pytest.mark.parametrize(
    ("text", "hosts"),
    [
        ("\ufeff# rack 1\r\na, b\tc # old\r\n\r\nd = 192.0.2.4\r\n", "a b c d=192.0.2.4"),
        ("192.0.2.21-23", "192.0.2.21 192.0.2.22 192.0.2.23"),
        ("192.0.2.255-192.0.3.0", "192.0.2.255 192.0.3.0"),
        ("w[09:10]=192.0.2.[1:2]", "w09=192.0.2.1 w10=192.0.2.2"),
        ("ip-10-0-0-1 web-1-3 fd00::1", "ip-10-0-0-1 web-1-3 fd00::1"),
    ],
)
def test_reads_lists_as_people_write_them(text: str, hosts: str) -> None:
    assert host_lists.split([text]) == hosts.split()


@pytest.mark.parametrize(
    "text", ["192.0.2.23-21", "192.0.2.1-256", "w=192.0.2.1-3", "w[1-3]", "w[3:1]", "w[1:999999999]", "1.0.0.0-9.0.0.0"]
)
def test_a_wrong_or_huge_range_is_refused(text: str) -> None:
    with pytest.raises(InputError) as raised:
        host_lists.split([text])
    assert raised.value.message.startswith(text)


@given(st.lists(st.sampled_from([*"w1-.=[]:#, \n", "192.0.2.1", "[1:3]", "[a:c]"]), max_size=12).map("".join))
def test_any_text_is_refused_or_leaves_no_separator_and_no_range(text: str) -> None:
    with suppress(InputError):
        assert all(host and set(host).isdisjoint("[], \n") for host in host_lists.split([text]))
