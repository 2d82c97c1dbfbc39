from __future__ import annotations

from typing import Any

import pytest

from scaler.cloud import zones
from scaler.errors import GuardError
from scaler.model.pools import Instance, Pool


def pool(target: int, **more: Any) -> Pool:
    fields = {"id": "web", "name": "web", "target": target, "actual": target, "state": "ready", "label": "pool"}
    return Pool.model_validate({**fields, "value": "web", "zones": ("a", "b", "c"), **more})


def machines(spread: str) -> list[Instance]:
    return [Instance(id=f"i-{at}", state="running", zone=zone) for at, zone in enumerate(spread)]


@pytest.mark.parametrize(
    ("size", "spread", "least"),
    [(7, "aaabbbc", 9), (7, "aaaabbc", 12), (6, "aabbcc", 6), (3, "", 3), (4, "", 6), (0, "", 0)],
)
def test_room_is_the_smallest_size_that_terminates_no_machine(size: int, spread: str, least: int) -> None:
    assert zones.room_for(pool(size, per_zone=True), size, spread) == least
    assert zones.room_for(pool(size), size, spread) == size


@pytest.mark.parametrize("size", [6, 9])
def test_a_size_below_the_fullest_zone_is_refused_with_the_nodes_in_the_way(size: int) -> None:
    with pytest.raises(GuardError, match="zone a has 4") as refused:
        zones.must_keep(pool(6, per_zone=True), size, machines("aaaabc"))
    surplus = "i-0 i-1" if size == 6 else "i-0"
    assert refused.value.hint.endswith(f"ask for 12, or make the zones even first: scaler remove-node {surplus}")


def test_a_size_that_every_zone_has_room_for_is_allowed() -> None:
    zones.must_keep(pool(6, per_zone=True), 12, machines("aaaabc"))
    zones.must_keep(pool(6), 7, machines("aaaabc"))


def test_a_lower_size_is_refused_where_machines_came_meanwhile() -> None:
    with pytest.raises(GuardError, match="which 2 it terminates"):
        zones.must_keep(pool(9), 6, machines("aaabbbcc"))
    # Five were requested, and one was added by hand, which no size counts.
    zones.must_keep(pool(5), 5, machines("aabbcc"))


@pytest.mark.parametrize(
    ("spread", "count", "leaving"),
    [("aabbcc", 2, "ab"), ("aabbcc", 3, "abc"), ("aaaabc", 3, "aaa"), ("abbbcc", 3, "bbc"), ("", 0, "")],
)
def test_the_fullest_zone_gives_first(spread: str, count: int, leaving: str) -> None:
    there = machines(spread)
    chosen = zones.fullest_first(there, there, count)
    assert "".join(each.zone for each in chosen) == leaving


def test_given_machines_leave_in_turns_of_their_zones() -> None:
    there = machines("aaabbbccc")
    assert [each.id for each in zones.fullest_first([there[0], there[1], there[3]], there, 3)] == ["i-0", "i-3", "i-1"]


@pytest.mark.parametrize(
    ("spread", "staying", "expected"),
    [("aabbcc", "aabb", "aabb"), ("aabbcc", "aabbc", ""), ("", "", ""), ("aaabbc", "aaabbc", "aaa")],
)
def test_zones_with_two_machines_more_than_another_are_crowded(spread: str, staying: str, expected: str) -> None:
    crowded = zones.crowded(pool(6), machines(spread), machines(staying))
    assert "".join(each.zone for each in crowded) == expected


def test_machines_of_unknown_zones_are_not_crowded() -> None:
    there = [Instance(id="i-1", state="running"), Instance(id="i-2", state="running")]
    assert zones.crowded(pool(2, zones=()), there, there) == []
