"""Pack pods into the free resources of nodes.

The scheduler places pods one at a time, and never moves a placed pod. So there are three verdicts: no distribution of
the pods exists (``Packing.impossible``), the pods fit whichever nodes the scheduler picks (``Rivals.leave_room``), or
neither is known.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from itertools import accumulate
from typing import TYPE_CHECKING, NamedTuple

from scaler.model.resources import Resources, Room

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

# The search ends without a verdict beyond these limits, after a second or so.
_MOST_PODS, _MOST_STEPS = 300, 100_000


class PodGroup(NamedTuple):
    """Pods with the same ``requests``, and the ``nodes`` that accept the pods and have room for at least one pod.

    ``nodes`` may be cut off at the total number of pods in all groups: with that many nodes, each pod finds a node that
    no other pod has taken.
    """

    pods: tuple[str, ...]
    requests: Resources
    nodes: tuple[str, ...]


class Packing(NamedTuple):
    """The node of each pod that was placed; ``impossible`` means that no distribution places all pods."""

    nodes: dict[str, str]
    impossible: bool = False


class _UndecidedError(Exception):
    """The search has reached its limit."""


def pack(groups: Sequence[PodGroup], free: Mapping[str, Room]) -> Packing:
    """Find a node for each pod of ``groups``; if that fails, return the partial result of first-fit packing."""
    total = sum(len(group.pods) for group in groups)
    order = sorted(groups, key=lambda group: (len(group.nodes), _capacity(group, free)))
    placed = _first_fit(order, free)
    if len(placed) == total:
        return Packing(placed)
    if any(_overfull(group, groups, free) for group in groups):
        return Packing(placed, impossible=True)
    try:
        found = _Search(order, free).run() if total <= _MOST_PODS else placed
    except _UndecidedError:
        return Packing(placed)
    return Packing(placed, impossible=True) if found is None else Packing(found)


class Rivals:
    """All pods that compete for the ``free`` resources."""

    def __init__(self, groups: Sequence[PodGroup], free: Mapping[str, Room]) -> None:
        self._groups, self._free = groups, free
        self._count = sum(len(group.pods) for group in groups)
        self._requests = Resources()
        # Pods take a multiple of this from a node: a whole host port, for example.
        self._units = Resources()
        for group in groups:
            self._requests.add(group.requests, len(group.pods))
            self._units.update({name: math.gcd(self._units[name], value) for name, value in group.requests.items()})

    def leave_room(self, group: PodGroup, counted: int = 1) -> bool:
        """Return whether a pod of ``group`` surely finds room; ``counted`` of its pods do not compete with it.

        ``group`` is one of the groups, perhaps with fewer nodes.
        """
        # To block a node, other pods must use so much of one resource that this pod no longer fits. The sum of their
        # requests limits how many nodes they can block, and so does their count.
        nodes = len(group.nodes)
        # In most clusters, all pods together could not fill the nodes. That is quick to see.
        if self._count - counted < nodes or self._blocked_by_requests(group, self._requests, counted) < nodes:
            return True
        requests, others = Resources(), []
        for rival in self._rivals_of(group):
            requests.add(rival.requests, len(rival.pods))
            others += [rival.requests] * (len(rival.pods) - (counted if rival.pods == group.pods else 0))
        return min(self._blocked_by_requests(group, requests, counted), self._blocked_by_count(group, others)) < nodes

    def _rivals_of(self, group: PodGroup) -> list[PodGroup]:
        """Return the groups that may use a node of ``group``; a list of nodes that was cut off may have any."""
        own = set(group.nodes)
        return [each for each in self._groups if len(each.nodes) >= self._count or not own.isdisjoint(each.nodes)]

    def _blocked_by_requests(self, group: PodGroup, requests: Resources, counted: int) -> int:
        """Return the most nodes of ``group`` that ``requests`` can block, without those of its ``counted`` pods."""
        blocked = 0
        for name, value in group.requests.items():
            costs = (self._cost(node, name, value) for node in group.nodes)
            blocked += _count_affordable(costs, requests[name] - value * counted)
        return blocked

    def _blocked_by_count(self, group: PodGroup, others: Sequence[Resources]) -> int:
        """Return the most nodes of ``group`` that the ``others`` can block, if each node got the largest of them."""
        fewest = dict.fromkeys(group.nodes, len(others) + 1)
        for name, value in group.requests.items():
            largest = list(accumulate(sorted((each[name] for each in others), reverse=True), initial=0))
            for node in group.nodes:
                fewest[node] = min(fewest[node], bisect_left(largest, self._cost(node, name, value)))
        return _count_affordable(fewest.values(), len(others))

    def _cost(self, node: str, name: str, value: int) -> int:
        """Return how much of the resource ``name`` other pods must take from ``node`` to leave less than ``value``."""
        unit = self._units[name]
        return (self._free[node][name] - value) // unit * unit + unit


def _count_affordable(costs: Iterable[int], budget: int) -> int:
    return bisect_right(list(accumulate(sorted(costs))), budget)


def _capacity(group: PodGroup, free: Mapping[str, Room]) -> int:
    return sum(free[node].holds(group.requests) for node in group.nodes)


def _first_fit(groups: Sequence[PodGroup], free: Mapping[str, Room]) -> dict[str, str]:
    rooms, placed = {node: Room(room) for node, room in free.items()}, dict[str, str]()
    for group in groups:
        waiting = list(group.pods)
        for node in group.nodes:
            if not waiting:
                break
            if count := min(len(waiting), rooms[node].holds(group.requests)):
                rooms[node].add(group.requests, -count)
                placed |= dict.fromkeys(waiting[:count], node)
                del waiting[:count]
    return placed


def _overfull(group: PodGroup, groups: Sequence[PodGroup], free: Mapping[str, Room]) -> bool:
    """Return whether the nodes of ``group`` lack room for the pods, of any group, that can run only on these nodes."""
    own, requested, larger = set(group.nodes), Resources(), 0
    for each in groups:
        if own.issuperset(each.nodes):
            requested.add(each.requests, len(each.pods))
            larger += len(each.pods) * all(each.requests[name] >= value for name, value in group.requests.items())
    short = any(value > sum(max(0, free[node][name]) for node in own) for name, value in requested.items())
    return short or larger > _capacity(group, free)


class _Search:
    """A backtracking search over all distributions of pods, which skips permutations of equal pods or equal nodes."""

    def __init__(self, groups: Sequence[PodGroup], free: Mapping[str, Room]) -> None:
        self._pods = [(pod, group) for group in groups for pod in group.pods]
        self._rooms = {node: Room(room) for node, room in free.items()}
        self._resource_names = sorted({name for group in groups for name in group.requests})
        self._accepted_groups = {node: tuple(node in group.nodes for group in groups) for node in free}
        self._steps = 0

    def run(self, pod_index: int = 0, first_node: int = 0) -> dict[str, str] | None:
        """Place the pods from index ``pod_index`` on; return the node of each pod, or None if the pods do not fit.

        The pod at ``pod_index`` tries its group's nodes from index ``first_node`` on, so equal pods are placed in one
        order only.
        """
        if pod_index == len(self._pods):
            return {}
        pod, group = self._pods[pod_index]
        tried = set()
        for number, node in enumerate(group.nodes[first_node:], first_node):
            self._steps += 1
            if self._steps > _MOST_STEPS:
                raise _UndecidedError
            room = self._rooms[node]
            if not room.holds(group.requests):
                continue
            state = (self._accepted_groups[node], *(room[name] for name in self._resource_names))
            if state in tried:
                continue
            tried.add(state)
            room.add(group.requests, -1)
            rest = self.run(pod_index + 1, 0 if pod == group.pods[-1] else number)
            room.add(group.requests)
            if rest is not None:
                return {pod: node, **rest}
        return None
