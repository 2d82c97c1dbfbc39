"""The tools that build clusters, and what a change by scaler means for each."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.inventory.installers.tools import Kubeadm, Kubeasz, Kubespray
from scaler.model.names import is_address

if TYPE_CHECKING:
    from collections.abc import Collection
    from pathlib import Path

    from scaler.inventory.installers.base import ClusterTool
    from scaler.model.inventory import Cluster

# kubespray comes before kubeadm, which it uses.
INSTALLERS: dict[str, ClusterTool] = {each.name: each for each in (Kubeasz(), Kubespray(), Kubeadm())}
MARKERS = tuple(marker for each in INSTALLERS.values() for marker in each.markers)


def tool_of(cluster: Cluster) -> ClusterTool | None:
    """Return the installer of ``cluster``: the one that it names, or the one whose inventory scaler runs on."""
    name = cluster.settings.installer
    return INSTALLERS.get(name) if name else by_groups(cluster.group_names.values())


def by_groups(groups: Collection[str]) -> ClusterTool | None:
    """Return the installer whose inventory has ``groups``; None if they could be those of several."""
    return next((each for each in INSTALLERS.values() if each.own_groups & set(groups)), None)


def by_markers(markers: Collection[str], *, kubeadm: bool) -> ClusterTool | None:
    """Return the installer that left ``markers`` on hosts; ``kubeadm``: the cluster has kubeadm's ConfigMap."""
    possible = (each for each in INSTALLERS.values() if each.uses_kubeadm is kubeadm)
    return next((each for each in possible if not each.markers or set(each.markers) & set(markers)), None)


def is_shared(cluster: Cluster, installer: ClusterTool) -> bool:
    """Return whether scaler runs directly on the inventory of ``installer``."""
    if path := cluster.settings.installer_inventory:
        return path.resolve() == cluster.hosts_file.resolve()
    master = cluster.masters[0]
    has_its_names = is_address(master.listed_as or master.name) or not installer.lists_hosts_by_address
    return has_its_names and cluster.group_name("masters") in installer.groups.get("masters", ())


def path_of(cluster: Cluster, installer: ClusterTool) -> Path | None:
    """Return the inventory of ``installer``, if scaler knows where it is."""
    return cluster.hosts_file if is_shared(cluster, installer) else cluster.settings.installer_inventory
