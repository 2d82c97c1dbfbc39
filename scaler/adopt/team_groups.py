"""Find the groups and hosts of a team's inventory that correspond to those of the running cluster."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

from scaler.inventory import groups

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from scaler.model.inventory import Host

# Where several groups have the same hosts, the name decides.
_HINTS = {
    "masters": re.compile(r"master|control|(^|[_-])cp($|[_-])", re.IGNORECASE),
    "etcd": re.compile(r"etcd", re.IGNORECASE),
    "workers": re.compile(r"work|node|minion|agent", re.IGNORECASE),
    "loadbalancers": re.compile(r"(^|[_-])lbs?($|[_-])|balanc|haproxy|keepalived", re.IGNORECASE),
}


def balancer_groups(inventory: Mapping[str, Any]) -> list[str]:
    """Return the groups whose names suggest load balancers."""
    return list(filter(_HINTS["loadbalancers"].search, inventory))


def match(
    inventory: Mapping[str, Any], known: Mapping[str, str], running: Mapping[str, Sequence[str]]
) -> dict[str, str | list[str]]:
    """Return the group of ``inventory`` for each role that is not under its ``known`` name; without one, its hosts.

    ``running`` has the hosts of each role by their names in the inventory.
    """
    members = {name: set(groups.members(inventory, name)) for name in inventory.keys() - {"all", "ungrouped"}}
    found: dict[str, str | list[str]] = {}
    for role, hint in _HINTS.items():
        hosts, listed = set(running[role]), members.get(known[role], set())
        # Hosts that are listed, but have not joined yet, do no harm.
        if hosts <= listed and (hosts or not listed or role == "workers"):
            continue
        ignored = set(running["masters"]) if role == "workers" else set()
        same = [name for name in sorted(members) if hosts and members[name] - ignored == hosts]
        named = list(filter(hint.search, same))
        if not named and role != "masters" and hosts == set(running["masters"]):
            # A stacked etcd and the load balancers on the masters follow the masters' group.
            found[role] = found.get("masters", known["masters"])
        else:
            found[role] = _choose(inventory, named or same, members, role) or sorted(hosts)
    return found


def _choose(inventory: Mapping[str, Any], names: Collection[str], members: Mapping[str, set[str]], role: str) -> str:
    """Return the one of the nested groups ``names`` that new hosts should join; empty if the choice is not clear."""
    fewest = min((len(members[name]) for name in names), default=0)
    smallest = {name for name in names if len(members[name]) == fewest}
    if role == "workers":
        # The team may add further child groups of workers.
        fitting = smallest - {child for name in smallest for child in inventory[name]["children"]}
    else:
        # A new master must be in every group that the others are in.
        fitting = {name for name in smallest if smallest.isdisjoint(inventory[name]["children"])}
    return fitting.pop() if len(fitting) == 1 else ""


def lacking_variables(running: Host, listed: Host, resolved: str, usual_arch: str) -> dict[str, str]:
    """Return what the inventory does not say about the ``running`` host; ``resolved`` is its DNS name's address."""
    found = {} if running.name == listed.name else {"node_name": running.name}
    if running.address not in {listed.address, resolved if listed.by_dns else ""}:
        found["node_ip"] = running.address
    if running.arch and running.arch != usual_arch:
        found["kubernetes_arch"] = running.arch
    return found
