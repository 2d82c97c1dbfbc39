from __future__ import annotations

from hypothesis import given, seed
from hypothesis import strategies as st

from scaler.model.entry_lines import marked_nodes, node_line, with_block, with_nodes, with_route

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


def test_a_removed_node_is_also_deleted_from_the_block_of_another() -> None:
    lines = [node_line(f"n{number}", f"10.0.0.{number}") for number in (2, 22)]
    text = with_block("10.0.0.2 n2\n", "m2", "\n".join(lines))
    assert marked_nodes(text) == {"m2", "n2", "n22"}
    assert with_block(text, "n2", "") == with_block("10.0.0.2 n2\n", "m2", lines[1])


@seed(1)
@given(st.lists(st.lists(st.sampled_from(["n1", "N2", "n2", "n22", "nfs"]), min_size=1)))
def test_only_the_names_of_nodes_change(names: list[list[str]]) -> None:
    lines = [" ".join([f"10.0.1.{number}", *each]) for number, each in enumerate(names)]
    after = with_nodes(lines, {"n1": "10.0.0.1"}, {"n2"})
    pairs = [
        {(line.split()[0], name) for line in each for name in line.partition("#")[0].split()[1:]}
        for each in (lines, after)
    ]
    others = {pair for pair in pairs[0] if pair[1] in {"n22", "nfs"}}
    assert pairs[1] == others | ({("10.0.0.1", "n1")} if others != pairs[0] else set())
