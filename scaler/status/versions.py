"""Find the nodes, and the CoreDNS, that an upgrade has not reached."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.inventory import installers
from scaler.model import coredns
from scaler.model.status import Behind
from scaler.model.versions import parts

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.model.inventory import Cluster, Settings
    from scaler.model.status import NodeSnapshot, Status


def find_behind(cluster: Cluster, status: Status, system: Iterable[dict[str, Any]]) -> Behind | None:
    """Return what is older than the newest API server or than the inventory; ``system`` is from kube-system."""
    servers = {master.version for master in status.masters if master.version}
    newest = ".".join(map(str, max(map(parts, {status.version, *servers}))[:3]))
    foreign = set(status.foreign_nodes)
    nodes = {}
    for node in status.nodes or ():
        if node.name not in foreign and not node.deleting and (reason := _why_behind(node, newest, cluster.settings)):
            nodes[node.name] = reason
    deployment = coredns.find_own(system, cluster.settings)
    dns = deployment.why_behind(cluster.settings.coredns_image) if deployment else ""
    if not (nodes or dns or len(servers) > 1):
        return None
    return Behind(nodes=nodes, dns=dns, next=_advice(cluster, newest))


def _why_behind(node: NodeSnapshot, kubernetes: str, settings: Settings) -> str:
    if node.version and parts(node.version) < parts(kubernetes):
        return f"kubelet {node.version} is older than API server {kubernetes}"
    runtime, _, version = node.runtime.partition("://")
    listed = settings.containerd_version or ""
    is_own = runtime == "containerd" and settings.runtime_source == "store" and not settings.adopted
    if is_own and parts(version) and parts(version) < parts(listed):
        return f"containerd {version} is older than the inventory's {listed}"
    return ""


def _advice(cluster: Cluster, kubernetes: str) -> str:
    if not cluster.settings.adopted:
        return f"finish the upgrade: scaler upgrade --to {kubernetes}"
    tool = installers.tool_of(cluster)
    return f"finish the upgrade with {tool.upgrade_command if tool else 'the installer that built the cluster'}"
