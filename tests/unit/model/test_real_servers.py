"""Keepalived's real servers are found and edited as whole blocks."""

from __future__ import annotations

from functools import partial

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from scaler.errors import PreflightError
from scaler.model import backend_lines, real_servers

backends = partial(backend_lines.backends, port=6443)
with_backends = partial(backend_lines.with_backends, port=6443)
KNOWN = {f"m{number}": f"10.0.0.{number}" for number in range(1, 5)}


def block(address: str, brace: str = " {") -> str:
    check = f"        TCP_CHECK {{ connect_ip {address} }}  ! as {address}1 has it\n"
    return f"    real_server {address} 6443{brace}\n        weight 1\n{check}    }}\n"


def configuration(*addresses: str, brace: str = " {") -> str:
    other = f"virtual_server 10.9.0.100 6443 {{\n{block('10.9.0.1')}}}\n"
    servers = "".join(block(address, brace) for address in addresses)
    return f"! real_server 10.0.0.4 6443\nvirtual_server 10.0.0.100 6443 {{\n    lb_kind DR\n{servers}}}\n{other}"


def test_the_backends_of_this_cluster_are_found() -> None:
    text = configuration("10.0.0.1", "10.0.0.2")
    assert backends(text, KNOWN) == ["10.0.0.1", "10.0.0.2"]
    assert real_servers.vips_on_servers(text, KNOWN, 6443) == {"10.0.0.100"}
    assert real_servers.vips_on_servers(text.replace("lb_kind DR", "lb_kind NAT"), KNOWN, 6443) == set()


@settings(derandomize=True)
@given(
    st.sets(st.sampled_from(["m2", "m3", "m4"])), st.sampled_from([" {", "\n    {"]), st.sampled_from(["\n", "\r\n"])
)
def test_masters_come_and_go_without_a_trace(names: set[str], brace: str, line_end: str) -> None:
    text = configuration("10.0.0.1", brace=brace).replace("\n", line_end)
    wanted = {name: KNOWN[name] for name in sorted({"m1", *names})}
    grown = with_backends(text, KNOWN, wanted)
    assert backends(grown, KNOWN) == list(wanted.values())
    assert all(f"connect_ip {address} " in grown for address in wanted.values())
    aside = with_backends(grown, KNOWN, wanted, ["10.0.0.1"])
    assert backends(aside, KNOWN) == list(wanted.values())[1:]
    assert with_backends(aside, KNOWN, {"m1": KNOWN["m1"]}) == text


def test_a_block_that_shares_a_line_is_refused() -> None:
    with pytest.raises(PreflightError, match="line 1 of Keepalived's"):
        backends("virtual_server 10.0.0.100 6443 { real_server 10.0.0.1 6443 { weight 1 } }", KNOWN)
