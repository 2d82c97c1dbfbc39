"""Read control-plane membership from etcd, API servers, load balancers and Nodes, and verify that it is consistent."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import StepError
from scaler.facts import running
from scaler.gateways.clock import wait_while
from scaler.gateways.timeouts import limit_text
from scaler.plan import membership
from scaler.steps.base import FixedDescription, NoUndo, without
from scaler.steps.etcd.health import client_url
from scaler.steps.load_balancers.backends import driver_of, read_backends

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Sequence

    from scaler.model.inventory import Host
    from scaler.plan.membership import MembershipRow, MembershipTable
    from scaler.steps.base import Failures, StepContext


def inspect(
    context: StepContext, *, everywhere: bool = True, configured: bool = False, removed: Collection[Host] = ()
) -> MembershipTable:
    """Return the current membership as a table; hosts have the names that the inventory or this plan gives them.

    Without ``everywhere``, load balancers on the workers are not queried. The backends of a load balancer are those
    that are up, or with ``configured`` all but former masters. ``removed`` hosts are not queried, and are left out of
    the rows for the inventory.
    """
    away = {host.name for host in removed}
    cluster, plan = context.cluster, context.plan
    known = [*cluster.hosts().values(), *plan.hosts]
    by_address = {host.address: host.name for host in known}
    by_url = {client_url(host): host.name for host in known}
    members = context.etcd.members()
    voting = {by_url.get(url, "") for m in members if not m.learner for url in m.client_urls[:1]}
    new_etcd = [h for h in plan.hosts if h.name in voting] if plan.adds_to == "etcd" or cluster.own_etcd else []
    new = [h for h in plan.hosts if h in context.masters] if plan.adds_to == "masters" else []
    serving = [master for master in context.masters if master.name not in away]
    return membership.table(
        etcd=_without(away, [*cluster.etcd, *new_etcd]),
        masters=_without(away, [*cluster.masters, *new]),
        members=members,
        etcd_lists={
            master.name: running.read_flags(context.ssh, master).etcd_servers
            for master in serving
            if master.name not in context.later
        },
        by_url=by_url,
        backends=_backends(context, by_address, away, everywhere=everywhere, configured=configured),
        nodes=context.installer.masters.master_nodes(context.kube),
        serving=[master.name for master in serving],
    )


def _without(away: Collection[str], hosts: Iterable[Host]) -> list[str]:
    return [host.name for host in hosts if host.name not in away]


def _backends(
    context: StepContext, by_address: dict[str, str], away: Collection[str], *, everywhere: bool, configured: bool
) -> list[MembershipRow]:
    if driver_of(context).everywhere and not everywhere:
        return []
    # A load balancer that was down during a removal still has the former master, which is no member.
    former = {host.address for host in without(context.cluster.standby, {host.name for host in context.plan.hosts})}
    listed = by_address.keys() - (former if context.plan.hosts else set()) if configured else set()
    return [
        membership.backends(
            name, (by_address.get(b.address, b.address) for b in backends if b.up or b.address in listed)
        )
        for name, backends in read_backends(context, away).items()
    ]


# A backend may fail one health check of its load balancer.
SECONDS = 20.0


class MembershipConsistent(FixedDescription, NoUndo):
    """Ensure that control-plane membership is consistent, and that etcd has no learner."""

    title = "Verify control-plane membership"
    description = (
        (
            "Verify that etcd's voting members, the masters, the load balancer backends and --etcd-servers "
            "match the inventory, and that etcd has no learner."
        ),
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Read the membership until it is consistent, for at most SECONDS; skip what was left for later."""
        leaving = [host for host in hosts if context.plan.removes(host)]

        def differences() -> list[str]:
            table = inspect(context, removed=leaving)
            context.measures["sets"] = table.model_dump(mode="json")
            return table.differences()

        if remaining := wait_while(context.clock, differences, timeout=SECONDS, every=1.0):
            why = "; ".join(remaining)
            raise StepError(f"control-plane membership is not consistent: {why}; waited {limit_text(SECONDS)}")
        return {}


VERIFY_MEMBERSHIP = MembershipConsistent()
