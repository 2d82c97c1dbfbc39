"""The template for a pool's new Nodes, with which the autoscaler simulates scheduling before a machine joins."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.autoscaler.model import SCHEME
from scaler.migrations import node_variables
from scaler.model import reservations
from scaler.model.base import Value
from scaler.model.machine_pools import PoolTaint
from scaler.model.resources import amount, quantity

if TYPE_CHECKING:
    from scaler.autoscaler.model import GroupSnapshot
    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import Node

# The kubelet's default.
PODS = "110"


class Template(Value):
    """The expected Node of a new machine."""

    name: str
    id: str
    labels: dict[str, str]
    taints: tuple[PoolTaint, ...]
    capacity: dict[str, str]
    allocatable: dict[str, str]
    kubernetes_version: str
    arch: str


def template(snapshot: GroupSnapshot, group: str) -> Template | None:
    """Return the template for a new Node of ``group``, or None if the size of its machines is unknown.

    The pool's own resources come first. A Ready Node of the pool has the values that are missing there.
    """
    cluster = snapshot.cluster
    pool, settings = cluster.settings.pools[group], cluster.settings
    hosts = (*cluster.waiting(group), *cluster.working(group))
    machine = {name: size for name, size in (("cpu", pool.cpu), ("memory", pool.memory)) if size}
    declared = _max_pods(cluster, hosts) | pool.resources | machine
    capacity, allocatable = ({"pods": PODS, **each, **declared} for each in _measured(snapshot, cluster.working(group)))
    if not {"cpu", "memory"} <= set(allocatable):
        return None
    if hosts and _reserves(snapshot):
        config = cluster.variables_of(hosts[0]).get("kubelet_config")
        reserved = reservations.total(config, reservations.defaults(master=False))
        for resource, size in machine.items():
            allocatable[resource] = quantity(resource, max(0, amount(size) - reserved[resource]))
    name = f"{group}-template"
    # Only labels that all hosts have are certain for a new one. A failure domain, for example, may be another one.
    carried = [set(cluster.carried_by(host).labels.items()) for host in hosts] or [set(pool.labels.items())]
    # Any host on standby may be the next one, so pods must tolerate the taints of each.
    taints = [*pool.taints, *(taint for host in cluster.waiting(group) for taint in host.node_taints)]
    # The next machine is one on standby; a pool with both architectures promises neither.
    arches = {settings.for_host(host).kubernetes_arch for host in cluster.waiting(group) or hosts}
    arch = "" if len(arches) > 1 else next(iter(arches), settings.kubernetes_arch)
    return Template(
        name=name,
        id=f"{SCHEME}{cluster.name}/{name}",
        labels={
            "kubernetes.io/os": "linux",
            **({"kubernetes.io/arch": arch} if arch else {}),
            "kubernetes.io/hostname": name,
            **dict(sorted(set.intersection(*carried))),
        },
        taints=tuple(dict.fromkeys(taints)),
        capacity=capacity,
        allocatable=allocatable,
        kubernetes_version=settings.kubernetes_version,
        arch=arch,
    )


def _max_pods(cluster: Cluster, hosts: tuple[Host, ...]) -> dict[str, str]:
    """Return the resource pods, if the inventory sets it for the kubelet of the first of ``hosts``."""
    if not hosts or cluster.settings.worker_model:
        return {}
    variables: dict[str, Any] = cluster.variables_of(hosts[0])
    flag = variables.get("kubelet_extra_args", {}).get("max-pods")
    field = variables.get("kubelet_config", {}).get("maxPods")
    limit = str(flag or field or variables.get("kubelet_max_pods"))
    return {"pods": limit} if limit.isdecimal() else {}


def _reserves(snapshot: GroupSnapshot) -> bool:
    """Return whether new nodes get scaler's reservations: as the inventory says, or else as the masters have them."""
    cluster = snapshot.cluster
    if cluster.settings.reserve_resources is not None or cluster.settings.adopted:
        return bool(cluster.settings.reserve_resources)
    return node_variables.masters_reserve(cluster, snapshot.node)


def _measured(snapshot: GroupSnapshot, working: tuple[Host, ...]) -> tuple[dict[str, str], dict[str, str]]:
    """Return the capacity and the allocatable resources of the first Ready Node of the pool."""
    nodes: list[Node] = [node for host in working if (node := snapshot.node(host.name)) is not None and node.ready]
    return (nodes[0].status.capacity, nodes[0].status.allocatable) if nodes else ({}, {})
