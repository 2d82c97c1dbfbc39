"""Read control-plane membership from etcd, the running API servers, the load balancers and the Nodes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.checks import masters
from scaler.gateways.kube import nodes
from scaler.plan import membership
from scaler.steps.etcd_health import client_url
from scaler.steps.load_balancers import backends_of, driver_of

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from scaler.model.inventory import Host
    from scaler.plan.membership import Row, Table
    from scaler.steps.base import StepContext


def inspect(
    context: StepContext, *, everywhere: bool = True, configured: bool = False, gone: Collection[Host] = ()
) -> Table:
    """Return the current membership as a table; hosts have the names that the inventory or this plan gives them.

    Without ``everywhere``, load balancers on the workers are not queried; with it, unreachable ones are reported for
    later. The backends of a load balancer are those that are up, or with ``configured`` all of them. Hosts in ``gone``
    are not queried, and are left out of the rows for the inventory.
    """
    away = {host.name for host in gone}
    cluster, plan = context.cluster, context.plan
    known = [*cluster.hosts().values(), *plan.hosts]
    by_address = {host.address: host.name for host in known}
    by_url = {client_url(host): host.name for host in known}
    members = context.etcd.members()
    voting = {by_url.get(url, "") for m in members if not m.learner for url in m.client_urls[:1]}
    new_etcd = [h for h in plan.hosts if h.name in voting] if plan.makes == "etcd" or cluster.own_etcd else []
    new = [h for h in plan.hosts if h in context.masters] if plan.makes == "masters" else []
    serving = [master for master in context.masters if master.name not in away]
    return membership.table(
        etcd=_without(away, [*cluster.etcd, *new_etcd]),
        masters=_without(away, [*cluster.masters, *new]),
        members=members,
        etcd_lists={
            master.name: masters.inspect(context.ssh, master).etcd_servers
            for master in serving
            if master.name not in context.later
        },
        by_url=by_url,
        backends=_backends(context, by_address, away, everywhere=everywhere, configured=configured),
        # Other installers give the Nodes of masters any role or none, or have no such Nodes.
        nodes=None
        if cluster.settings.masters_from_reference
        else [node.name for node in nodes(context.kube) if node.is_master],
        serving=[master.name for master in serving],
    )


def _without(away: Collection[str], hosts: Iterable[Host]) -> list[str]:
    return [host.name for host in hosts if host.name not in away]


def _backends(
    context: StepContext, by_address: dict[str, str], away: Collection[str], *, everywhere: bool, configured: bool
) -> list[Row]:
    if driver_of(context).everywhere and not everywhere:
        return []
    return [
        membership.backends(name, (by_address.get(b.address, b.address) for b in backends if b.up or configured))
        for name, backends in backends_of(context, away).items()
    ]
