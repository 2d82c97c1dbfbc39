"""Compare the inventory of the installer that built a cluster with the cluster's status."""

from __future__ import annotations

from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from scaler.change.installer_tracker import read_tool_inventory
from scaler.errors import InputError
from scaler.inventory import installers
from scaler.inventory.installers import inventory
from scaler.inventory.installers.compare import differences, summary, unknown_balancers
from scaler.model.findings import Finding
from scaler.model.inventory import Connection, Host

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.inventory.installers.update import InventoryLine
    from scaler.model.inventory import Cluster
    from scaler.model.status import Status

_MASTER_ROLES = {"master", "control-plane"}


def compare(cluster: Cluster, status: Status) -> Finding | None:
    """Return how the installer's inventory differs from the cluster; None if it does not, or that is unknown."""
    installer, path = installers.tool_of(cluster), cluster.settings.installer_inventory
    if installer is None or path is None or installers.is_shared(cluster, installer) or status.nodes is None:
        return None
    try:
        file = read_tool_inventory(cluster, installer, path)
    except InputError as e:
        return Finding.action(
            "installer-inventory-unreadable",
            f"installer_inventory: {e.message}",
            fix=e.hint or "correct the file or the variable",
        )
    found = [each for each in (_compare_members(file, cluster, status), unknown_balancers(file, cluster)) if each]
    if not found:
        return None
    return Finding.action(
        "installer-inventory-differs",
        "; ".join(each.message for each in found),
        fix="; ".join(each.fix for each in found),
    )


def _compare_members(file: inventory.Inventory, cluster: Cluster, status: Status) -> Finding | None:
    lines = tuple(_differences(file, cluster, status))
    if not lines:
        return None
    message = f"{file.installer.name}'s inventory {file.path} does not match the cluster"
    caution = f"do not run {file.installer.commands} until"
    # The hosts of an unfinished run do not have their final roles, and the end of that run edits the file.
    known = {node.name: _host(node.name, node.address) for node in status.nodes or ()} | cluster.hosts()
    for run in status.runs:
        hosts = [known[name] for name in run.hosts if name in known]
        names = {*run.hosts, *map(file.find, hosts), *(host.address for host in hosts)}
        if any(line.host in names for line in lines):
            return Finding.action(
                "installer-inventory-differs",
                message,
                fix=f"{caution} {run.change} has finished; {run.next}".strip("; "),
            )
    return Finding.action(
        "installer-inventory-differs", message, fix=f"{caution} you have made these changes: {summary(lines)}"
    )


def _differences(file: inventory.Inventory, cluster: Cluster, status: Status) -> Iterator[InventoryLine]:
    # The installer may have added or removed hosts that scaler's own inventory does not know of.
    missing = set(status.missing_nodes)
    members = {r: [host for host in getattr(cluster, r) if host.name not in missing] for r in inventory.ROLES}
    nodes = [(node, _host(node.name, node.address)) for node in status.nodes or () if node.address]
    foreign = set(status.foreign_nodes)
    others = [host for node, host in nodes if node.name in foreign]
    voters = {member.name: urlsplit(member.url).hostname or "" for member in status.etcd.members if member.id}
    members["etcd"] = [host for host in cluster.etcd if host.name in voters or not voters]
    for node, host in nodes:
        if node.name in foreign and not node.joining:
            is_master = cluster.has_stacked_etcd and node.address in voters.values()
            members["masters" if is_master or _MASTER_ROLES & set(node.roles) else "workers"].append(host)
    possible = {
        "masters": [*others, *(host for node, host in nodes if _MASTER_ROLES & set(node.roles))],
        "workers": others,
        "etcd": [_host(address, address) for address in voters.values()],
    }
    return differences(file, members, possible)


def _host(name: str, address: str) -> Host:
    """Return a host that is only known from the cluster; it is never contacted."""
    return Host.model_construct(name=name, connection=Connection.model_construct(address=address))
