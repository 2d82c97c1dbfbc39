"""The groups of an inventory, by the names of scaler and of other tools."""

from __future__ import annotations

import difflib
from typing import TYPE_CHECKING, Any

from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Mapping

# Each group with its names in other tools, which count only in an inventory without a group 'masters'.
_NAMES = {
    "masters": ("kube_control_plane", "kube-control-plane", "kube_master", "kube-master", "master"),
    "etcd": (),
    "workers": ("kube_node", "kube-node", "node"),
    "loadbalancers": ("ex_lb", "ex-lb", "lb"),
    "standby": (),
}
# k3s-ansible's names can mean anything elsewhere, so they count only if no group above has masters.
_K3S = {"masters": ("server",), "workers": ("agent",)}
GROUPS = tuple(_NAMES)
_MEANT = {name: group for group in GROUPS for name in (group, *_NAMES[group], *_K3S.get(group, ()))}


def names(path: object, inventory: Mapping[str, Any]) -> dict[str, str]:
    """Return the name that each group has in ``inventory``, the output of ansible-inventory.

    Raises InputError if a group has two names with different hosts.
    """
    table = next((each for each in (_NAMES, _K3S) if any(members(inventory, name) for name in each["masters"])), None)
    if table is None or members(inventory, "masters"):
        return {group: group for group in GROUPS}
    there = defined(inventory)
    found = {}
    for group in GROUPS:
        possible = (group, *table.get(group, ()))
        known = {name: set(hosts) for name in possible if (hosts := members(inventory, name))}
        if any(hosts != next(iter(known.values())) for hosts in known.values()):
            raise InputError(
                f"{path}: {' and '.join(known)} have different hosts", hint=f"keep one, or name it {group}"
            )
        found[group] = next(iter(known), next((name for name in possible if name in there), group))
    return found


def defined(inventory: Mapping[str, Any]) -> set[str]:
    """Return all groups; an empty group is only in the list of its parent."""
    return {*inventory, *(child for group in inventory.values() for child in group.get("children", ()))} - {"_meta"}


def members(inventory: Mapping[str, Any], group: str) -> list[str]:
    """Return the hosts of ``group`` and of its child groups."""
    found, seen, waiting = list[str](), set[str](), [group]
    while waiting:
        name = waiting.pop()
        if name not in seen:
            seen.add(name)
            found += inventory.get(name, {}).get("hosts", ())
            waiting += reversed(inventory.get(name, {}).get("children", ()))
    return list(dict.fromkeys(found))


def with_hosts(inventory: Mapping[str, Any]) -> dict[str, list[str]]:
    """Return the groups in which hosts are written, with these hosts."""
    return {name: group["hosts"] for name, group in inventory.items() if name != "_meta" and group.get("hosts")}


def near(name: str) -> str:
    """Return the group that ``name`` probably means, or ""."""
    return next((_MEANT[each] for each in difflib.get_close_matches(name.lower(), _MEANT, n=1, cutoff=0.75)), "")
