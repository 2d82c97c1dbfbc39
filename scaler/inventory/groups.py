"""The groups of an inventory, by the names of scaler and of other tools."""

from __future__ import annotations

import difflib
from typing import TYPE_CHECKING, Any

from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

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
# These count only if no group above has workers.
_OTHER_WORKERS = ("worker", "kube_worker", "kube-worker", "nodes")
GROUPS = tuple(_NAMES)
# The variable of a host on standby with the child groups that it has left, and returns to.
STANDBY_FROM = "standby_from"
_MEANT = {name: group for group in GROUPS for name in (group, *_NAMES[group], *_K3S.get(group, ()))}


def of_cluster(
    path: object, inventory: Mapping[str, Any], given: Mapping[Any, str | list[str]]
) -> tuple[dict[str, str], dict[str, list[str]]]:
    """Return the name and the hosts of each of scaler's groups; ``given`` has a name or more hosts for some."""
    found = _names(path, inventory, given) | {group: name for group, name in given.items() if isinstance(name, str)}
    hosts = {group: members(inventory, name) for group, name in found.items()}
    for group, listed in given.items():
        if isinstance(listed, list):
            known = set(members(inventory, "all"))
            hosts[group] = list(dict.fromkeys([*(name for name in listed if name in known), *hosts[group]]))
    return found, hosts


def split(text: object) -> list[str]:
    """Return the groups in a value of ``STANDBY_FROM``."""
    return [name for name in str(text or "").split(",") if name]


def _names(path: object, inventory: Mapping[str, Any], given: Collection[str]) -> dict[str, str]:
    """Return the name that each group has in ``inventory``; raises InputError if two names have different hosts."""
    table = next((each for each in (_NAMES, _K3S) if any(members(inventory, name) for name in each["masters"])), None)
    if table is None or members(inventory, "masters"):
        return {group: group for group in GROUPS}
    found = {group: group for group in GROUPS}
    for group in (group for group in GROUPS if group not in given):
        possible = (group, *table.get(group, ()))
        known = {name: set(hosts) for name in possible if (hosts := members(inventory, name))}
        if any(hosts != next(iter(known.values())) for hosts in known.values()):
            raise InputError(
                f"{path}: {' and '.join(known)} have different hosts", hint=f"keep one, or name it {group}"
            )
        found[group] = next(iter(known), next((name for name in possible if name in inventory), group))
    if not members(inventory, found["workers"]):
        there = [name for name in _OTHER_WORKERS if name in inventory and "workers" not in given]
        is_declared = found["workers"] in inventory
        there = [name for name in there if members(inventory, name) or not is_declared]
        found["workers"] = next(iter(there), found["workers"])
    return found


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
    return {name: group["hosts"] for name, group in inventory.items() if group.get("hosts")}


def near(name: str) -> str:
    """Return the group that ``name`` probably means, or ""."""
    return next((_MEANT[each] for each in difflib.get_close_matches(name.lower(), _MEANT, n=1, cutoff=0.75)), "")
