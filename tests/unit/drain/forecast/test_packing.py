"""The verdicts of the packing, compared with trying every distribution and every order."""

from __future__ import annotations

from itertools import product

from hypothesis import given, settings
from hypothesis import strategies as st

from scaler.drain.forecast.packing import PodGroup, Rivals, pack
from scaler.model.resources import Resources, Room

NAMES = ("cpu", "memory")
Case = tuple[list[PodGroup], dict[str, Room]]


@st.composite
def cases(draw: st.DrawFn) -> Case:
    free = {f"n{n}": Room({name: draw(st.integers(3, 10)) for name in NAMES}) for n in range(draw(st.integers(1, 3)))}
    groups = []
    for number in range(draw(st.integers(1, 3))):
        requests = Resources({name: draw(st.integers(1, 6)) for name in NAMES})
        allowed = draw(st.just(set(free)) | st.sets(st.sampled_from(sorted(free)), min_size=1))
        nodes = tuple(node for node in free if node in allowed and free[node].holds(requests))
        if nodes:
            groups.append(PodGroup(tuple(f"{number}-{n}" for n in range(draw(st.integers(1, 2)))), requests, nodes))
    return groups, free


def rooms_after(placed: dict[str, str], case: Case) -> dict[str, Room] | None:
    groups, free = case
    rooms = {node: Room(room) for node, room in free.items()}
    for group in groups:
        for pod in set(group.pods) & set(placed):
            if placed[pod] not in group.nodes or not rooms[placed[pod]].holds(group.requests):
                return None
            rooms[placed[pod]].add(group.requests, -1)
    return rooms


@settings(max_examples=400)
@given(cases())
def test_a_packing_is_impossible_exactly_if_no_distribution_exists(case: Case) -> None:
    groups, free = case
    choices = {pod: group.nodes for group in groups for pod in group.pods}
    exists = any(rooms_after(dict(zip(choices, each, strict=True)), case) for each in product(*choices.values()))
    result = pack(groups, free)
    assert rooms_after(result.nodes, case)
    assert (result.impossible, result.nodes.keys() == choices.keys()) == (not exists, exists)


@settings(max_examples=200)
@given(cases())
def test_a_certain_pod_finds_room_wherever_the_others_are(case: Case) -> None:
    groups, free = case
    for group in filter(Rivals(groups, free).leave_room, groups):
        others = {pod: ("", *each.nodes) for each in groups for pod in each.pods if pod != group.pods[0]}
        for nodes in product(*others.values()):
            rooms = rooms_after({pod: node for pod, node in zip(others, nodes, strict=True) if node}, case)
            assert rooms is None or any(rooms[node].holds(group.requests) for node in group.nodes)


def test_a_distribution_is_found_that_a_first_fit_misses() -> None:
    free = {name: Room(cpu=10) for name in ("a", "b")}
    sizes = {"x": (5, 1), "y": (4, 1), "z": (3, 3), "w": (2, 1)}
    groups = [
        PodGroup(tuple(f"{k}{n}" for n in range(count)), Resources(cpu=v), ("a", "b"))
        for k, (v, count) in sizes.items()
    ]
    assert len(pack(groups, free).nodes) == 6


def test_a_search_that_reaches_its_limit_is_no_refusal() -> None:
    # Even sizes cannot fill nodes of an odd size, and the sum shows nothing of that.
    free = {f"n{n}": Room(cpu=541 + 2 * n) for n in range(3)}
    sizes = [*range(2, 80, 2), 68]
    groups = [PodGroup((f"p{n}",), Resources(cpu=size), tuple(free)) for n, size in enumerate(sizes)]
    result = pack(groups, free)
    assert (len(result.nodes) < len(sizes), result.impossible) == (True, False)
