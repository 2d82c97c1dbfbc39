"""Refuse an inventory that Ansible would take minutes or all memory to expand, before Ansible reads it."""

from __future__ import annotations

from graphlib import CycleError, TopologicalSorter
from typing import TYPE_CHECKING

from scaler.clients.local.text import over_limit
from scaler.errors import InputError
from scaler.inventory import ranges

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from scaler.inventory.entries import Child, InventoryEntries, WrittenVariable

MAX_HOSTS = 20_000
MAX_NAME = 1000
MAX_GROUP_DEPTH = 50
# Each host or group counts once for every group that it is in, directly or through child groups.
MAX_MEMBERSHIPS = 500_000
# Ansible copies the variables of a group to each of its hosts.
MAX_VALUES = 5_000_000


def members(entries: InventoryEntries) -> dict[str, set[str]]:
    """Return the hosts of each group; raises InputError if there are too many, or if groups contain each other."""
    found: dict[str, set[str]] = {"all": set()}
    memberships = len(entries.children)

    def add(group: str, hosts: Iterable[str], count: int, place: str) -> None:
        nonlocal memberships
        memberships += count
        if memberships > MAX_MEMBERSHIPS:
            raise over_limit(place, f"the groups have more than {MAX_MEMBERSHIPS:,} members in all")
        found.setdefault(group, set()).update(hosts)

    for entry in entries.hosts:
        if len(entry.pattern) > MAX_NAME:
            raise over_limit(entry.place, f"a host or range has more than {MAX_NAME} characters")
        count = ranges.count(entry.pattern, MAX_HOSTS)
        if count > MAX_HOSTS:
            raise over_limit(entry.place, f"the range {entry.pattern} has more than {MAX_HOSTS:,} hosts")
        hosts = ranges.expand(entry.pattern)
        add(entry.group, hosts, count, entry.place)
        found["all"].update(hosts)
        check_hosts(entry.place, len(found["all"]))
    for child in _from_the_bottom(entries.children):
        inner = found.get(child.name, set())
        add(child.parent, inner, len(inner), child.place)
    return found


def check_hosts(place: object, count: int) -> None:
    """Refuse an inventory with ``count`` hosts if these are too many."""
    if count > MAX_HOSTS:
        raise over_limit(str(place), f"the inventory has more than {MAX_HOSTS:,} hosts")


class Values:
    """The number of values in the variables of all hosts together."""

    def __init__(self) -> None:
        self._count = 0

    def add(self, variables: Iterable[WrittenVariable], hosts: int) -> None:
        """Count ``variables`` for each of ``hosts``; raises InputError at the one that exceeds the limit."""
        for variable in variables:
            self._count += variable.size * max(hosts, 1)
            if self._count > MAX_VALUES:
                problem = f"with {variable.name}, the variables of all hosts have more than {MAX_VALUES:,} values"
                raise over_limit(variable.place, problem)


def _from_the_bottom(children: list[Child]) -> Iterator[Child]:
    """Yield each child after its own children."""
    below: dict[str, dict[str, Child]] = {}
    for child in children:
        below.setdefault(child.parent, {})[child.name] = child
    depths = dict[str, int]()
    for group in _sorted(below):
        depths[group] = 1 + max((depths[name] for name in below.get(group, ())), default=0)
        for child in below.get(group, {}).values():
            if depths[group] > MAX_GROUP_DEPTH:
                raise over_limit(child.place, f"groups are nested more than {MAX_GROUP_DEPTH} levels deep")
            yield child


def _sorted(below: Mapping[str, Mapping[str, Child]]) -> list[str]:
    try:
        return list(TopologicalSorter(below).static_order())
    except CycleError as e:
        cycle = e.args[1][::-1]
        raise InputError(
            f"{below[cycle[-2]][cycle[-1]].place}: group {cycle[0]} contains itself: {' → '.join(cycle)}",
            hint="remove one of these groups from the children of the one before it",
        ) from e
