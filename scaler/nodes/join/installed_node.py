"""Read the node that is installed on a host."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pydantic import Field

from scaler.clients.kube import kubeconfig
from scaler.clients.probes import node_parts
from scaler.clients.ssh import host_script
from scaler.model.base import Value
from scaler.nodes import credentials

if TYPE_CHECKING:
    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host, Settings


class InstalledNode(Value):
    """The claim in scaler's receipt, the kubelet's API server, and the pod CIDRs in the CNI's file and on bridges."""

    claim: dict[str, str] = Field(default={})
    server: str = ""
    configured: tuple[str, ...] = ()
    on_bridges: tuple[str, ...] = ()
    # The pod CIDRs on bridges to which the host has no route.
    unrouted: tuple[str, ...] = ()
    # Empty if no kubelet runs.
    kubelet_unit: str = ""


class Sandbox(Value):
    """The process that holds the network of a pod."""

    pid: int
    pod_uid: str
    addresses: tuple[str, ...]


class _Sandboxes(Value):
    sandboxes: tuple[Sandbox, ...]


def read(ssh: Ssh, host: Host) -> InstalledNode:
    """Return what ``host`` has of a node."""
    return host_script.read(ssh, host, "node.rejoin.read", {}, InstalledNode, failed="its pod network cannot be read")


def read_sandboxes(ssh: Ssh, host: Host) -> tuple[Sandbox, ...]:
    """Return the sandboxes of the pods on ``host`` that have a network of their own."""
    failed = "the addresses of its pods cannot be read"
    return host_script.read(ssh, host, "node.rejoin.read_sandboxes", {}, _Sandboxes, failed=failed).sandboxes


def has_own_kubelet(ssh: Ssh, host: Host, settings: Settings) -> bool:
    """Return whether ``host`` has a kubelet, of any installer, with credentials for its name in this cluster."""
    parts = node_parts.inspect(ssh, host)
    if not parts.units:
        return False
    admin = kubeconfig.read(settings.admin_kubeconfig)
    found = credentials.inspect(ssh, host, parts, credentials.ClusterIdentity(admin.ca.decode(), admin.server))
    return found.is_of_cluster and bool(credentials.certificates_of(ssh, host, parts, f"system:node:{host.name}"))
