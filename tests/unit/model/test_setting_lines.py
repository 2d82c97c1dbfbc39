from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from scaler.model.setting_lines import with_changes

URLS = st.lists(st.integers(1, 254).map("https://10.0.0.{}:2379".format), min_size=1, max_size=5)
OTHER = st.text(st.characters(max_codepoint=255))


@given(
    lists=st.tuples(URLS, URLS),
    around=st.tuples(OTHER, OTHER),
    equals=st.sampled_from(["=", " ", "  ", "\t"]),
    quote=st.sampled_from(["", '"', "'"]),
    comma=st.sampled_from([",", ",\\\n", ",\\\r\n"]),
)
def test_only_the_value_changes(
    lists: tuple[list[str], list[str]], around: tuple[str, str], equals: str, quote: str, comma: str
) -> None:
    def file(value: str) -> dict[str, str]:
        return {"/f": f"{around[0]} \n--etcd-servers{equals}{quote}{value}{quote} {around[1]}"}

    old, new = comma.join(lists[0]), ",".join(lists[1])
    assert with_changes(file(old), "etcd-servers", new) == file(new)


@pytest.mark.parametrize("value", ["${ONE},${TWO}", "$ONE,$TWO", "${ONE}:2379"])
def test_a_variable_with_a_part_of_the_list_is_left_alone(value: str) -> None:
    assert with_changes({"/unit": f"--etcd-servers={value}", "/env": "ONE=a\nTWO=b"}, "etcd-servers", "c") == {}
