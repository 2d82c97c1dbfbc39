"""Balance a pool's machines over zones: find sizes that terminate no machine, and the machines to remove first."""

from __future__ import annotations

import math
from collections import Counter
from typing import TYPE_CHECKING

from scaler.errors import GuardError

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.model.pools import Instance, Pool

# AWS rebalances zones whose numbers of machines differ by this much.
_UNEVEN = 2


def room_for(pool: Pool, size: int, zones: Iterable[str]) -> int:
    """Return the smallest size, at least ``size``, with which the cloud terminates none of the pool's machines.

    ``zones`` has the zone of each machine. Where all zones get the same number of nodes, the zone with the most
    machines decides.
    """
    if not (pool.per_zone and pool.zones):
        return size
    fullest = max(Counter(filter(None, zones)).values(), default=0)
    return max(fullest, math.ceil(size / len(pool.zones))) * len(pool.zones)


def must_keep(pool: Pool, size: int, machines: Sequence[Instance]) -> None:
    """Refuse a size with which the cloud would terminate some of ``machines`` by its own choice.

    The error's hint suggests nodes to remove, and prefers the nodes that come first in ``machines``.
    """
    surplus = _surplus(pool, size, machines)
    if not surplus:
        return
    if pool.per_zone:
        zone, most = Counter(each.zone for each in machines).most_common(1)[0]
        names = " ".join(each.node or each.id for each in surplus)
        raise GuardError(
            f"pool {pool.name}: {size} nodes are {size // len(pool.zones)} in each zone, and zone {zone} has {most}: "
            "the cloud would terminate the rest",
            hint=f"ask for {room_for(pool, size, [each.zone for each in machines])}, "
            f"or make the zones even first: scaler remove-node {names}",
        )
    raise GuardError(
        f"pool {pool.name} has {len(machines)} machines now: with a size of {size} the cloud would choose which "
        f"{len(surplus)} it terminates",
        hint="run the same command again: scaler then names the nodes that leave, and drains them",
    )


def _surplus(pool: Pool, size: int, machines: Sequence[Instance]) -> list[Instance]:
    """Return as many machines as the cloud would terminate for ``size``, preferring the first of ``machines``."""
    if not (pool.per_zone and pool.zones):
        return list(machines[: max(min(pool.target, len(machines)) - size, 0)])
    left, share = Counter(each.zone for each in machines), size // len(pool.zones)
    found = []
    for each in machines:
        if left[each.zone] > share:
            left[each.zone] -= 1
            found.append(each)
    return found


def fullest_first(leaving: Iterable[Instance], existing: Iterable[Instance], count: int) -> list[Instance]:
    """Return ``count`` of the ``leaving`` machines, in an order of removal that keeps the zones balanced.

    Each machine comes from the zone with the most ``existing`` machines left. Within a zone, the order of ``leaving``
    is kept.
    """
    rest, left = list(leaving), Counter(each.zone for each in existing)
    chosen: list[Instance] = []
    while len(chosen) < count:
        chosen.append(max(rest, key=lambda each: left[each.zone]))
        rest.remove(chosen[-1])
        left[chosen[-1].zone] -= 1
    return chosen


def crowded(pool: Pool, existing: Sequence[Instance], staying: Sequence[Instance]) -> list[Instance]:
    """Return the ``staying`` machines in zones that have two or more of them beyond the emptiest zone."""
    counts = Counter(each.zone for each in staying)
    all_zones = {*pool.zones, *(each.zone for each in existing)} - {""}
    fewest = min((counts[zone] for zone in all_zones), default=0)
    return [each for each in staying if each.zone and counts[each.zone] - fewest >= _UNEVEN]
