"""Compare the inventory of the installer that built a cluster with the cluster's status."""

from __future__ import annotations

from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from scaler.app.installer import read_tool_inventory
from scaler.drivers import installer as installers
from scaler.drivers.installer import inventory
from scaler.drivers.installer.compare import differences, summary
from scaler.errors import InputError
from scaler.model.inventory import Connection, Host
from scaler.model.status import InstallerMismatch

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster
    from scaler.model.status import Status


def compare(cluster: Cluster, status: Status) -> InstallerMismatch | None:
    """Return how the installer's inventory differs from the cluster; None if it does not, or that is unknown."""
    installer, path = installers.tool_of(cluster), cluster.settings.installer_inventory
    if installer is None or path is None or installers.is_shared(cluster, installer) or status.nodes is None:
        return None
    try:
        file = read_tool_inventory(cluster, installer, path)
    except InputError as e:
        return InstallerMismatch(
            message=f"installer_inventory: {e.message}", next=e.hint or "correct the file or the variable"
        )
    # The installer may have added or removed hosts that scaler's own inventory does not know of.
    missing = set(status.missing_nodes)
    members = {r: [host for host in getattr(cluster, r) if host.name not in missing] for r in inventory.ROLES}
    nodes = [(node, _host(node.name, node.address)) for node in status.nodes if node.address]
    foreign = set(status.foreign_nodes)
    others = [host for node, host in nodes if node.name in foreign]
    members["workers"] += [host for node, host in nodes if node.name in foreign and not node.joining]
    voters = {member.name: urlsplit(member.url).hostname or "" for member in status.etcd.members if member.id}
    members["etcd"] = [host for host in cluster.etcd if host.name in voters or not voters]
    possible = {
        "masters": [*others, *(host for node, host in nodes if {"master", "control-plane"} & set(node.roles))],
        "workers": others,
        "etcd": [_host(address, address) for address in voters.values()],
    }
    if lines := tuple(differences(file, members, possible)):
        return InstallerMismatch(
            message=f"{installer.name}'s inventory {path} does not match the cluster",
            next=f"do not run {installer.commands} until you have made these changes: {summary(lines)}",
        )
    return None


def _host(name: str, address: str) -> Host:
    """Return a host that is only known from the cluster; it is never contacted."""
    return Host.model_construct(name=name, connection=Connection.model_construct(address=address))
