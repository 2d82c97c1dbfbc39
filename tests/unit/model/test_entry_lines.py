from __future__ import annotations

from hypothesis import given, seed
from hypothesis import strategies as st

from scaler.model.entry_lines import with_block, with_route

PODS = "10.244.0.0/16"


@seed(1)
@given(st.text())
def test_a_name_is_added_once_and_deleted_without_a_trace(text: str) -> None:
    before = with_block(f"{text}\n", "n11", "10.0.0.11 n11")
    added = with_block(before, "n1", "10.0.0.1 n1")
    assert with_block(added, "n1", "10.0.0.1 n1") == added != before
    assert with_block(added, "n1", "") == before


def test_only_the_route_to_the_nodes_pods_is_deleted() -> None:
    line = "ip route add 10.244.1.0/24 via 10.0.0.1"
    before = f"[Service]\n{line}1\nip route add 10.9.0.0/24 via 10.0.0.1\n"
    added = with_route(before, PODS, "10.0.0.1", line, "[Service]")
    assert added.split("\n")[2] == line
    assert with_route(added, PODS, "10.0.0.1", "", "") == before
    assert with_route("[Service]\n[Install]", PODS, "10.0.0.1", line, "[Service]") == f"[Service]\n{line}\n[Install]"
