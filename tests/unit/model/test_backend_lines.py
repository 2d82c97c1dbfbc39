from __future__ import annotations

import re
from functools import partial

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from scaler.errors import PreflightError
from scaler.model import backend_lines
from tests.unit.model.configurations import ADDRESSES, Configuration, configurations, some_masters

backends = partial(backend_lines.backends, port=6443)
with_backends = partial(backend_lines.with_backends, port=6443)
ONE = {"m1": "10.0.0.1"}
TWO = {**ONE, "m2": "10.0.0.2"}
OTHERS = "\nbackend another-cluster\n server x 10.9.0.1:6443\nlisten ingress\n server m1 10.0.0.1:30080\n"
LINES = {
    "\tserver  k8s-01  10.0.0.1:6443 check inter 2s": "\tserver  m2  10.0.0.2:6443 check inter 2s",
    "  server m1:6443 max_fails=2; # first\r": "  server 10.0.0.2:6443 max_fails=2;\r",
    " server m1 10.0.0.1:6443 id 1 addr 10.0.0.1 port 81": " server m2 10.0.0.2:6443 addr 10.0.0.2 port 81",
    " server a 10.0.0.1:6443 cookie a verifyhost m1": " server m2 10.0.0.2:6443 cookie m2 verifyhost m2",
    " server m1 10.0.0.1:6443 disabled sni str(api)": " server m2 10.0.0.2:6443 sni str(api)",
    " server m2 ipv4@10.0.0.1:6443": " server m2-10.0.0.2 ipv4@10.0.0.2:6443",
    ' server m1 "10.0.0.1:6443" check': ' server m2 "10.0.0.2:6443" check',
    " server m1 tcp4@10.0.0.1:6443": " server m2 tcp4@10.0.0.2:6443",
    " server 10.0.0.1:6443 down;": " server 10.0.0.2:6443;",
}


@pytest.mark.parametrize("line", LINES)
def test_a_new_master_gets_a_line_like_the_others_and_nothing_else_changes(line: str) -> None:
    assert with_backends(f"backend any\n{line}{OTHERS}", ONE, TWO) == f"backend any\n{line}\n{LINES[line]}{OTHERS}"


@seed(1)
@given(st.text(), st.sampled_from(list(LINES)), st.text())
def test_every_change_can_be_undone_byte_for_byte(before: str, line: str, after: str) -> None:
    text = f"{before}\n#{line}\n{line}\n{after}"
    aside = with_backends(with_backends(text, ONE, TWO), TWO, TWO, ["10.0.0.1"])
    assert backends(aside, TWO) == ["10.0.0.2"]
    assert with_backends(aside, TWO, ONE) == text


def test_a_list_for_one_master_alone_is_not_guessed_about() -> None:
    with pytest.raises(PreflightError, match="different lists"):
        backends("backend a\nserver a m1:6443\nserver b m2:6443\nbackend b\nserver a m1:6443", TWO)


def test_ipv6_addresses_have_brackets() -> None:
    one, two = {"m1": "fd00::1"}, {"m1": "fd00::1", "m2": "fd00::2"}
    text = with_backends("upstream a {\n server [fd00::1]:6443;\n}", one, two)
    assert text == "upstream a {\n server [fd00::1]:6443;\n server [fd00::2]:6443;\n}"


@pytest.mark.parametrize(
    "text",
    [
        "upstream a { server 10.0.0.2:6443;\n server 10.0.0.1:6443;\n}",
        "upstream a {\n server 10.0.0.1:6443;\n server m2:6443; }",
        "upstream a {\n server 10.0.0.1:6443;\n server 10.0.0.2:6443\n  weight=2;\n}",
        "upstream a {\n server 10.0.0.1:6443;\n server\n  10.0.0.2:6443;\n}",
        'config: "upstream a { server 10.0.0.2:6443; }"',
    ],
)
def test_a_master_that_could_not_be_removed_is_refused(text: str) -> None:
    with pytest.raises(PreflightError, match=r"line \d .* cannot edit"):
        with_backends(text, TWO, ONE)


def without(lines: list[str], others: list[str]) -> list[str]:
    """Return ``lines`` without ``others``, all of which they must have in that order."""
    rest, left = [], list(others)
    for line in lines:
        if left and line == left[0]:
            left.pop(0)
        else:
            rest.append(line)
    assert not left
    return rest


@seed(2)
@settings(deadline=None)
@given(configurations(), some_masters())
def test_any_change_of_masters_changes_only_their_lines(old: Configuration, wanted: dict[str, str]) -> None:
    text = with_backends(old.text, old.masters, wanted)
    servers = without(text.split("\n"), old.others)
    hosts = [re.findall(r"(\S+):6443", line)[0].lower() for line in servers]
    assert sorted(ADDRESSES.get(host, host) for host in hosts) == sorted([*wanted.values()] * old.sections)
    assert sorted(backends(text, wanted)) == sorted(wanted.values())
    for line, host in zip(servers, hosts, strict=True):
        address = ADDRESSES.get(host, host)
        if address in old.masters.values():
            assert line in old.text.split("\n")
        else:
            assert not re.search(r"\b(id|down)\b|#", line)
            assert set(re.findall(r"addr (\S+)", line)) <= {address}
    assert with_backends(text, wanted, wanted) == text


@seed(3)
@settings(deadline=None)
@given(configurations(), some_masters())
def test_adding_and_removing_masters_gives_the_same_bytes(old: Configuration, new: dict[str, str]) -> None:
    both = old.masters | new
    text = with_backends(old.text, old.masters, both)
    aside = with_backends(text, both, both, [next(iter(old.masters.values()))])
    assert set(backends(aside, both)) == set(list(both.values())[1:])
    assert with_backends(aside, both, both) == text
    assert with_backends(text, both, old.masters) == old.text


@pytest.mark.parametrize(
    "server", ["server a 10.0.0.1:{}", "server 10.0.0.1:{};", "real_server 10.0.0.1 {} {{\n weight 1\n}}"]
)
def test_only_servers_at_the_port_of_the_api_are_backends(server: str) -> None:
    section = "virtual_server 10.0.0.9 1 {{\n{}\n}}\n" if "real" in server else "upstream a {{\n{}\n}}\n"
    section = "backend a\n{}\n" if " a " in server else section
    other, api = (section.format(server.format(port)) for port in (6443, 5443))
    text = with_backends(other + api, ONE, TWO, port=5443)
    assert text.startswith(other)
    assert (backends(text, TWO, port=5443), backends(text, TWO)) == (["10.0.0.1", "10.0.0.2"], ["10.0.0.1"])
