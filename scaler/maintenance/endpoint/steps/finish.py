"""Delete the records of the move, and report the load balancers and clients that do not use the new endpoint."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.probes import running
from scaler.clients.ssh import on_each
from scaler.control_plane.api_clients import probes as api_clients
from scaler.control_plane.api_clients.departure import Departure, group_hosts
from scaler.engine.host_context import hosts_except
from scaler.errors import ScalerError
from scaler.host.read.api_clients import source_address
from scaler.maintenance.certs.steps.renew import on_reachable
from scaler.maintenance.endpoint.steps import edits
from scaler.model.etcd import client_url
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo
from scaler.model.state import NO_CLUSTER
from scaler.network import load_balancers

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.endpoint_change import EndpointChange
    from scaler.model.plans.step import Failures


class FinishMove(NoUndo):
    """Ensure that no host keeps a record of the move, and that the operator knows what is left."""

    name = "endpoint_finished"
    title = "List what is left"
    phase = "Finish"
    words = "list what is left"
    description = (
        "Delete the records that were kept for a rollback.",
        "Name the clients that are connected to a master directly.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Report, and delete the records."""
        change, reached = edits.change_in(context.plan), hosts_except(hosts, context.postponed)
        context.warn(*_work_on_hosts(context, change), *_work_on_clients(context, change))
        return on_reachable(context, reached, partial(edits.delete_record, context), change.command)


def _work_on_hosts(context: StepContext, change: EndpointChange) -> Iterator[Finding]:
    for name in change.former_balancers:
        fix = f"once no client uses it: scaler remove-loadbalancer {name}"
        yield Finding.action("former-balancer-runs", "its load balancer still runs", fix=fix, subject=name)
    for master in hosts_except(context.masters, change.balancers) if change.on_masters else ():
        fix = f"scaler add-loadbalancer {master.name}"
        yield Finding.action("master-without-vip", "it cannot hold the VIP", fix=fix, subject=master.name)
    for name in _masters_lacking_members(context, change):
        fix = f"to add them: scaler add-master {name}"
        yield Finding.action("etcd-servers-incomplete", "its --etcd-servers lacks members", fix=fix, subject=name)


def _work_on_clients(context: StepContext, change: EndpointChange) -> Iterator[Finding]:
    if change.old != change.new:
        message = f"those of people and pipelines still name {change.old}"
        yield Finding.action("old-endpoint-in-kubeconfigs", message, fix=f"write {change.new}", subject="kubeconfigs")
    # scaler still uses the old endpoint. Behind NAT or a jump host, its connections are known only by being short.
    first = _direct_clients(context, change)
    for client in group_hosts(first and first & _direct_clients(context, change)):
        message = f"connected to a master directly: {client}"
        yield Finding.action("direct-api-client", message, fix=f"use {change.new}", subject="clients")


def _masters_lacking_members(context: StepContext, change: EndpointChange) -> Iterator[str]:
    """Yield the masters whose API server uses only some members of etcd, and can now be restarted.

    add-master does not restart an API server while it is the endpoint.
    """
    members = {client_url(host) for host in context.cluster.etcd}
    masters = [master for master in hosts_except(context.masters, change.away) if change.name not in master.aliases]
    for name, flags in on_each(masters, partial(running.read_flags, context.ssh)).items():
        if not isinstance(flags, ScalerError) and flags.etcd_servers and set(flags.etcd_servers) < members:
            yield name


def _direct_clients(context: StepContext, change: EndpointChange) -> set[tuple[str, str]]:
    cluster, port = context.cluster, context.cluster.settings.api_server_port
    masters = [master for master in hosts_except(context.masters, change.away) if change.name not in master.aliases]
    balancers = [each.name for each in load_balancers.driver_for(cluster.settings.loadbalancer).balancers(cluster)]
    search = Departure(cluster, tuple(masters), {}, {}, {change.name}, {*balancers, *change.former_balancers})

    def read(hosts: Sequence[Host]) -> None:
        results = on_each(hosts, lambda host: api_clients.inspect(context.ssh, host, search.addresses, port))
        search.reports |= {name: each for name, each in results.items() if not isinstance(each, ScalerError)}

    read(masters)
    connected = search.connected() - {*search.reports, *change.away}
    read([host for name, host in cluster.hosts().items() if name in connected])
    this_machine = set(map(source_address, search.addresses))
    return {(host, client) for host, client in search.clients(NO_CLUSTER) if host not in this_machine}


FINISH_MOVE = FinishMove()
