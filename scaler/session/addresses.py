"""Decide on the addresses of hosts that have only a DNS name, and refuse a change that needs an unknown one."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import node_rows
from scaler.errors import InputError
from scaler.model.findings import Finding
from scaler.model.summaries import by_host

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from scaler.clients.kube import Kube
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan

_SECONDS = 5


def nodes_without_ip(cluster: Cluster) -> list[Host]:
    """Return the masters and workers that the inventory gives only a DNS name, whether it resolves or not."""
    nodes = (*cluster.masters, *cluster.workers)
    return [host for host in nodes if host.by_dns or host.unresolved]


def from_nodes(cluster: Cluster, kube: Kube) -> Cluster:
    """Return ``cluster``, in which each member that has only a DNS name has the address of its Node."""
    rows = node_rows(kube.within(_SECONDS))
    node_addresses = {name: row.internal_ip for name, row in rows.items() if row.internal_ip}
    members = [host for host in nodes_without_ip(cluster) if host.name in node_addresses]
    return cluster.with_hosts(host.at(node_addresses[host.name]) for host in members)


def warnings(by_dns: Cluster, by_nodes: Cluster) -> Iterator[Finding]:
    """Yield a finding for each member whose name resolves to another address than its Node has.

    ``by_dns`` and ``by_nodes`` are the same cluster with addresses from either source.
    """
    resolved_hosts = by_dns.hosts()
    for host in by_nodes.hosts().values():
        dns_address = resolved_hosts[host.name].resolved_ip
        if dns_address is not None and dns_address != host.address:
            yield Finding.action(
                "dns-differs",
                f"{host.connection.address} resolves to {dns_address}, but the node keeps its address {host.address}",
                fix=f"if both are right, set node_ip: {host.address} for it",
                subject=host.name,
            )


def unresolved(hosts: Iterable[Host]) -> list[Finding]:
    """Return a finding for each of ``hosts`` whose address in the cluster is unknown."""
    return [
        Finding.action("address-unknown", f"{host.name}: {host.unresolved}", fix="correct DNS, or set its node_ip")
        for host in hosts
        if host.unresolved
    ]


def needed_by(plan: Plan, cluster: Cluster) -> list[Host]:
    """Return the hosts whose addresses ``plan`` writes somewhere."""
    changed_groups = {group for group in (plan.adds_to, plan.removes_from) if group}
    if not changed_groups:
        return []
    changes_control_plane = changed_groups != {"workers"}
    if changes_control_plane:
        return [*plan.hosts, *cluster.control_plane.values()]
    # Only workers change. A permanently lost worker can be removed without its address.
    hosts = [host for host in plan.hosts if host.name not in plan.dead]
    only_adds_workers = not plan.removes_from
    if only_adds_workers and cluster.settings.balancer_on_each_node:
        # The local load balancer of a new worker has the masters as its backends.
        hosts += cluster.masters
    return hosts


def must_be_known(hosts: Iterable[Host]) -> None:
    """Raise InputError if one of ``hosts`` has no known address; ``host.unresolved`` holds the reason."""
    messages = {
        host.name: f"{host.name}: its address in the cluster is unknown: {host.unresolved}"
        for host in hosts
        if host.unresolved
    }
    if messages:
        combined_message = by_host(messages.items())
        raise InputError(combined_message, hint="set node_ip for it in the inventory, or correct DNS")
