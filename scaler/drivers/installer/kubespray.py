"""kubespray: an inventory in INI format or YAML, in which the name of a host is that of its Node."""

from __future__ import annotations

from types import MappingProxyType
from typing import TYPE_CHECKING

from scaler.drivers.installer.base import Installer, hosts

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from scaler.drivers.installer.base import Change, Variables


class Kubespray(Installer):
    """kubespray, which sets up the control plane and joins nodes with kubeadm."""

    name = "kubespray"
    uses_kubeadm = True
    markers = (
        "/etc/kubernetes/kubelet.env",
        "/etc/kubernetes/kubeadm-client.conf",
        "/usr/local/bin/kubernetes-scripts",
    )
    groups = MappingProxyType(
        {"masters": ("kube_control_plane", "kube-master"), "etcd": ("etcd",), "workers": ("kube_node", "kube-node")}
    )
    cluster_groups = ("k8s_cluster", "k8s-cluster")
    own_groups = frozenset({"kube_control_plane", *cluster_groups})
    name_variable = "kube_override_hostname"
    address_variables = ("ip", "ip6")
    usual_path = "inventory/CLUSTER/inventory.ini or hosts.yaml"
    commands = "cluster.yml, scale.yml, upgrade-cluster.yml or another playbook of kubespray"
    control_plane = "kubespray set up the control plane with kubeadm: use its cluster.yml and remove-node.yml"

    def entry(self, change: Change) -> tuple[str, Variables]:
        """Return the name of the host, with its addresses and the name of its etcd member."""
        host, (name, login) = change.host, super().entry(change)
        addresses = {"ansible_host": host.connection.address, "ip6" if ":" in host.address else "ip": host.address}
        return name, {**addresses, **({"etcd_member_name": change.member} if change.member else {}), **login}

    def notes(self, changes: Sequence[Change], path: Path | None) -> Iterator[str]:
        """Yield how the lines look in other inventories, and what depends on the order of hosts."""
        if path is None:
            yield "older inventories have the groups kube-master and kube-node"
            for name, variables in (self.entry(each) for each in changes if each.joins):
                values = ", ".join(f"{key}: {value}" for key, value in variables.items())
                yield f"in YAML, below 'hosts' of the group: {name}: {{{values}}}"
            if not all(each.joins for each in changes):
                yield "delete a host that has no group left from [all] too"
            if hosts(changes, "masters", joins=True):
                yield "add a master at the end of its group: kubespray fails if a new one is the first"
        for host in hosts(changes, "masters", joins=False):
            yield (
                f"if {host.name} was the first control-plane host, the next one takes its place. Replace "
                f"{host.address} in the server of cluster-info: scaler kubectl -- -n kube-public edit configmap "
                "cluster-info"
            )
        if hosts(changes, "etcd", joins=False):
            yield (
                "kubespray names etcd members by their position (etcd1, etcd2): give each one that stays its present "
                "name as etcd_member_name"
            )
