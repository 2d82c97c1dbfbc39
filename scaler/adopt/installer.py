"""Recognise the installer that built a cluster, and record it in the inventory."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from scaler.adopt import files
from scaler.adopt.balancer_hosts import NamedBalancer
from scaler.adopt.model import Variable
from scaler.change.installer_tracker import read_tool_inventory
from scaler.errors import InputError
from scaler.inventory import installers
from scaler.inventory.installers import inventory
from scaler.inventory.installers.compare import differences, summary, unknown_balancers
from scaler.model.findings import Finding
from scaler.model.summaries import host_list

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from scaler.adopt.model import ClusterReading
    from scaler.inventory.installers.base import ClusterTool
    from scaler.model.inventory import Cluster, Host


def recognise(snapshot: ClusterReading) -> ClusterTool | None:
    """Return the installer by what it left on the hosts and in the API."""
    markers = {marker for host in snapshot.hosts for marker in host.facts.markers}
    return installers.by_markers(markers, kubeadm=snapshot.api.kubeadm)


def variables(snapshot: ClusterReading, path: Path | None) -> Iterator[Variable]:
    """Yield the installer, and its inventory ``path``, which also shows an installer that left nothing on hosts."""
    found = recognise(snapshot)
    if path and not (found and found.groups):
        found = installers.by_groups(inventory.read(path).groups)
        if found is None or found.uses_kubeadm is not snapshot.api.kubeadm:
            raise InputError(
                f"--installer-inventory {path}: neither the hosts nor its groups show that kubeasz or kubespray built "
                "this cluster",
                hint="leave the option out; you can set installer and installer_inventory in the inventory afterwards",
            )
        yield Variable(name="installer", value=found.name, source=f"the groups in {path}")
    elif found:
        left = ((marker, host) for host in snapshot.hosts for marker in host.facts.markers if marker in found.markers)
        places = (f"{marker.partition(':')[0]} on {host.name}" for marker, host in left)
        yield Variable(name="installer", value=found.name, source=next(places, "ConfigMap kube-system/kubeadm-config"))
    if path:
        yield Variable(name="installer_inventory", value=str(path), source="--installer-inventory")


def load_balancers(name: str, path: Path, members: Sequence[Host]) -> Iterator[NamedBalancer]:
    """Yield the load balancers in the file of the installer ``name``; raises InputError if it lacks ``members``."""
    file = inventory.Inventory(installers.INSTALLERS[name], inventory.read(path))
    file.must_be_of(members)
    for host in file.hosts("loadbalancers"):
        yield NamedBalancer(file.target(host), file.address(host), file.group("loadbalancers"))


def warnings(cluster: Cluster) -> Iterator[Finding]:
    """Yield what to know about the installer's inventory; raises InputError if it is not that of ``cluster``."""
    found = installers.tool_of(cluster)
    if found is None or not found.groups or installers.is_shared(cluster, found):
        return
    path = cluster.settings.installer_inventory
    if path is None:
        yield Finding.action(
            "installer-inventory-unknown",
            f"each change by scaler makes {found.name}'s inventory out of date, and prints the lines to change",
            fix="to let scaler edit the file, set installer_inventory to its path",
        )
        return
    members = {role: getattr(cluster, role) for role in inventory.ROLES}
    file = read_tool_inventory(cluster, found, path)
    if lines := tuple(differences(file, members, {})):
        message = f"{path} does not match the cluster: {summary(lines)}"
        yield Finding.action("installer-inventory-differs", message, fix=f"correct it before {found.name} runs again")
    if unknown := unknown_balancers(file, cluster):
        yield unknown
    if others := [f"[{group}] with {host_list(names)}" for group, names in file.other_groups().items()]:
        message = f"scaler does not use these groups of {path}, and adds no host to them: {'; '.join(others)}"
        yield Finding.note("installer-groups-unused", message)


def record(
    cluster: Cluster, found: Sequence[Variable], progress: Callable[[str], None], warn: Callable[[Finding], None]
) -> Cluster:
    """Write an installer that the inventory lacks, or the path that the operator gave; return the changed cluster."""
    new = {each.name: each for each in found if each.name in {"installer", "installer_inventory"}}
    path = Path(str(new["installer_inventory"].value)) if "installer_inventory" in new else None
    if not new or (cluster.settings.installer and path in {None, cluster.settings.installer_inventory}):
        return cluster
    name = str(new["installer"].value)
    if path:
        read_tool_inventory(cluster, installers.INSTALLERS[name], path)
    if name == cluster.settings.installer:
        del new["installer"]
    values = " and ".join(f"{each.name}: {each.value}" for each in new.values())
    try:
        progress(f"wrote {values} to {files.set_variables(cluster.directory, new.values())}")
    except InputError as e:
        if path:
            raise InputError(e.message, hint=f"set {values} by hand") from e
        # A comparison must also work with an inventory that is read-only.
        warn(Finding.action("installer-not-recorded", e.message, fix=f"set {values} by hand"))
    settings = cluster.settings.model_copy(update={"installer": name, "installer_inventory": path})
    return cluster.model_copy(update={"settings": settings})
