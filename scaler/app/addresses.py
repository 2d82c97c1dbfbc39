"""Decide on the addresses of hosts that have only a DNS name, and refuse a change that needs an unknown one."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import InputError
from scaler.gateways.kube import node_rows
from scaler.model.summaries import FEW, by_host

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.gateways.kube import Kube
    from scaler.model.inventory import Cluster, Host
    from scaler.plan.plan import Plan

_SECONDS = 5


def named_members(cluster: Cluster) -> list[Host]:
    """Return the masters and workers for which the inventory has no IP address."""
    return [host for host in (*cluster.masters, *cluster.workers) if host.by_dns or host.unresolved]


def from_nodes(cluster: Cluster, kube: Kube) -> Cluster:
    """Return ``cluster``, in which each named member has the address of its Node, whatever DNS answers now."""
    known = {name: row.internal_ip for name, row in node_rows(kube.within(_SECONDS)).items()}
    return cluster.with_hosts(host.at(known[host.name]) for host in named_members(cluster) if known.get(host.name))


def warnings(by_dns: Cluster, by_nodes: Cluster) -> list[str]:
    """Return a warning for each member whose name resolves to another address than its Node has; one for many."""
    answers = by_dns.hosts()
    found = {
        host.name: f"{host.name}: {host.connection.address} resolves to {answer}, but the node keeps its address "
        f"{host.address}; if both are right, set node_ip: {host.address} for it"
        for host in by_nodes.hosts().values()
        if (answer := answers[host.name].resolved_ip) not in {None, host.address}
    }
    return [by_host(found.items())] if len(found) > FEW else list(found.values())


def needed_by(plan: Plan, cluster: Cluster) -> list[Host]:
    """Return the hosts whose addresses ``plan`` writes somewhere."""
    groups = {plan.adds_to, plan.removes_from} - {""}
    if groups - {"workers"}:
        return [*plan.hosts, *cluster.control_plane.values()]
    own = [host for host in plan.hosts if groups and host.name not in plan.dead]
    backends = plan.adds_to and not plan.removes_from and cluster.settings.balancer_on_each_node
    return [*own, *(cluster.masters if backends else ())]


def must_be_known(hosts: Iterable[Host]) -> None:
    """Raise InputError if the address in the cluster of one of ``hosts`` is unknown."""
    unknown = {host.name: host.unresolved for host in hosts if host.unresolved}
    if unknown:
        raise InputError(
            by_host((name, f"{name}: its address in the cluster is unknown: {why}") for name, why in unknown.items()),
            hint="set node_ip for it in the inventory, or correct DNS",
        )
