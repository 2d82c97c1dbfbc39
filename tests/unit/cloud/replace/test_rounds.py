"""How far a pool grows before nodes are drained."""

from __future__ import annotations

from itertools import product

import pytest

from scaler.cloud.replace.rounds import rounds, size_with_replacement
from scaler.model.pools import Instance
from tests.fakes.cloud import WEB


def test_the_capacity_never_falls_and_every_node_leaves_once() -> None:
    for full, more, surge, per_zone in product(range(8), (0, 1, 9), (1, 2, 3, 20), (False, True)):
        names = [f"n{number}" for number in range(full)]
        final = -(-(full + more) // 3) * 3 if per_zone else full + more
        new = WEB.model_copy(update={"target": 0, "zones": ("a", "b", "c"), "per_zone": per_zone})
        found, drained = rounds(names, new, full=full, final=final, surge=surge), 0
        for each in found:
            drained += len(each.nodes)
            assert each.size * full >= drained * final
            assert not per_zone or each.size % 3 == 0
            if not more and not per_zone:
                assert each.size - (drained - len(each.nodes)) <= surge
        assert [name for each in found for name in each.nodes] == names
        assert found[-1].size == final


def test_nodes_that_are_replaced_already_leave_before_the_pool_grows() -> None:
    found = rounds(["n1", "n2", "n3"], WEB.model_copy(update={"target": 4}), full=6, final=6, surge=2)
    assert found == [(4, ("n1",)), (6, ("n2", "n3"))]


@pytest.mark.parametrize(
    ("zones", "zone", "per_zone", "size"),
    [("abc", "a", False, 6), ("aabbc", "c", False, 6), ("aabc", "b", False, 6), ("aabc", "b", True, 6),
     ("aabc", "a", True, 9), ("abc", "", False, 4)],
)  # fmt: skip
def test_a_pool_grows_until_the_zone_gets_a_machine(zones: str, zone: str, *, per_zone: bool, size: int) -> None:
    pool = WEB.model_copy(update={"target": len(zones), "zones": ("a", "b", "c"), "per_zone": per_zone})
    machines = [Instance(id=str(number), state="running", zone=each) for number, each in enumerate(zones)]
    assert size_with_replacement(pool, machines, zone) == size
