"""Compute how far a pool grows before nodes are drained."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, NamedTuple

from scaler.cloud import zones

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.pools import Instance, Pool


class Round(NamedTuple):
    """The growing pool reaches ``size``, then ``nodes`` are drained."""

    size: int
    nodes: tuple[str, ...]


def rounds(nodes: Sequence[str], growing: Pool, *, full: int, final: int, surge: int) -> list[Round]:
    """Return the rounds in which ``nodes`` leave a pool that had ``full`` nodes, while another grows to ``final``.

    Invariant: when a share of the ``full`` pool is drained, the ``growing`` pool has at least that share of ``final``.
    It grows only if that allows no further node to leave, and by ``surge``, or more if one node or its zones need it.
    With a ``surge`` of the whole pool, it grows before any further node leaves.
    """

    def needed_size(staying: int) -> int:
        """Return the size that the growing pool needs when ``staying`` old nodes are left."""
        return final - staying * final // max(full, len(nodes), 1)

    planned: list[Round] = []
    size = growing.target
    waiting = list(nodes)
    while waiting or not planned:
        for_next_node = needed_size(max(len(waiting) - 1, 0))
        grows_at_once = surge >= final and size < final
        if size < for_next_node or grows_at_once:
            wanted = max(size + surge, for_next_node)
            size = zones.room_for(growing, min(wanted, final), ())
        leaving = []
        while waiting and needed_size(len(waiting) - 1) <= size:
            leaving.append(waiting.pop(0))
        planned.append(Round(size, tuple(leaving)))
    return planned


def size_with_replacement(pool: Pool, machines: Sequence[Instance], zone: str) -> int:
    """Return the size at which ``pool`` gets a new machine in ``zone``: a cloud fills the emptiest zones first."""
    counts = Counter(each.zone for each in machines)
    if pool.per_zone:
        return zones.room_for(pool, pool.target + 1, [*counts.elements(), zone])
    if zone not in pool.zones:
        return pool.target + 1
    wanted_in_each_zone = counts[zone] + 1
    missing = sum(max(wanted_in_each_zone - counts[each], 0) for each in pool.zones)
    return pool.target + min(missing, len(pool.zones))
