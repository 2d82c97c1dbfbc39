"""Choose the running workers from which new hosts get their binaries and images."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.plans.step import Tag
from scaler.nodes.join.steps.prefetch_hosts import PREFETCH_HOSTS

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan
    from scaler.model.state import ClusterState


def _may_serve(cluster: Cluster, host: Host) -> bool:
    """Return whether ``host`` may serve files: the API must not depend on its disk or its network."""
    return cluster.settings.peer_transfer and host.name not in cluster.control_plane


def add_to_plan(cluster: Cluster, state: ClusterState, plan: Plan) -> Plan:
    """Return ``plan`` with a Ready worker for each architecture of the hosts that get a node's files.

    The node that equals the worker model is preferred, then one with the inventory's version of the kubelet that is
    not cordoned.
    """
    settings, nodes = cluster.settings, {node.name: node for node in state.nodes if node.ready}
    compared, own = plan.from_model.compared if plan.from_model else "", {host.name for host in plan.hosts}
    receivers = [name for name in plan.hosts_of(Tag.ADDS_NODE, PREFETCH_HOSTS) if not plan.keeps_files(name)]
    wanted = {_arch(cluster, plan.host(name)) for name in receivers}

    def rank(host: Host) -> tuple[bool, ...]:
        node = nodes[host.name]
        other_version = node.status.info.kubelet_version != f"v{settings.kubernetes_version}"
        return host.name != compared, other_version, node.spec.unschedulable

    sources: dict[str, str] = {}
    ready = [host for host in cluster.workers if host.name in nodes]
    for host in sorted(ready, key=rank):
        if sources.keys() == wanted:
            break
        if host.name not in own and _arch(cluster, host) in wanted and _may_serve(cluster, host):
            sources.setdefault(_arch(cluster, host), host.name)
    return plan.model_copy(update={"file_sources": sources})


def _arch(cluster: Cluster, host: Host) -> str:
    return cluster.settings.for_host(host).kubernetes_arch
