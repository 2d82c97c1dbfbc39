"""Compare the inventory of an installer with the hosts of the cluster."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING

from scaler.inventory.installers.base import RoleChange
from scaler.inventory.installers.inventory import ROLES
from scaler.model.findings import Finding
from scaler.model.summaries import host_list

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from scaler.inventory.installers.inventory import Inventory
    from scaler.inventory.installers.update import InventoryLine
    from scaler.model.inventory import Cluster, Host

# More lines are only counted.
_SHOWN = 12


def differences(
    file: Inventory, members: Mapping[str, Sequence[Host]], possible: Mapping[str, Sequence[Host]]
) -> Iterator[InventoryLine]:
    """Yield the lines to change so that ``file`` has the ``members`` of each role; ``possible`` ones may stay."""
    listed = {role: set(file.hosts(role)) for role in ROLES}
    # A master is a node whether or not it is among the workers, and scaler may not know that a node is a master.
    listed["workers"] |= listed["masters"]
    for role in ROLES:
        allowed = [*members[role], *possible.get(role, ()), *(members["masters"] if role == "workers" else ())]
        names = {file.find(host) for host in allowed}
        yield from (file.line(role, name) for name in file.hosts(role) if name not in names)
        for host in members[role]:
            if file.find(host) not in listed[role]:
                yield file.missing(role, RoleChange(host, joins=True, roles=(role,)))


def unknown_balancers(file: Inventory, cluster: Cluster) -> Finding | None:
    """Return the load balancers that only ``file`` has, and how to add them; None if there are none."""
    known = {file.find(host) for host in cluster.loadbalancers}
    unknown = [name for name in file.hosts("loadbalancers") if name not in known]
    if not unknown or cluster.settings.loadbalancer == "external":
        return None
    group = file.group("loadbalancers")
    return Finding.action(
        "balancers-not-in-inventory",
        f"scaler's inventory lacks load balancers of [{group}], so they get no new backends: {host_list(unknown)}",
        fix=f"add them while they run: scaler adopt --refresh --installer-inventory {shlex.quote(str(file.path))}; "
        f"or delete them from [{group}]",
    )


def summary(lines: Sequence[InventoryLine]) -> str:
    """Return ``lines`` as one line of text."""
    more = [f"and {len(lines) - _SHOWN} more"] if len(lines) > _SHOWN else []
    return "; ".join([*(each.text() for each in lines[:_SHOWN]), *more])
