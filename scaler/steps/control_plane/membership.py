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

    from scaler.model.etcd import Member
    from scaler.model.inventory import Host
    from scaler.plan.membership import MembershipRow, MembershipTable
    from scaler.steps.base import Failures, StepContext


def inspect(
    context: StepContext, *, everywhere: bool = True, configured: bool = False, removed: Collection[Host] = ()
) -> MembershipTable:
    """Return a table of the members according to the inventory, etcd, API servers, load balancers and Nodes.

    Load balancers that run on every worker are queried only if ``everywhere`` is true. A backend counts only while it
    is up; if ``configured`` is true, it also counts while it is down, unless it is a former master. The ``removed``
    hosts are not queried, and are left out of the inventory's rows.
    """
    removed_names = {host.name for host in removed}
    cluster = context.cluster
    plan = context.plan
    known_hosts = [*cluster.hosts().values(), *plan.hosts]
    name_by_address = {host.address: host.name for host in known_hosts}
    name_by_url = {client_url(host): host.name for host in known_hosts}
    members = context.etcd.members()
    etcd_hosts = [*cluster.etcd, *_new_voting_hosts(context, members, name_by_url)]
    masters = list(cluster.masters)
    if plan.adds_to == "masters":
        masters += [host for host in plan.hosts if host in context.masters]
    serving_masters = without(context.masters, removed_names)
    # Do not contact a master whose remaining work the run has postponed.
    reachable_masters = without(serving_masters, context.later)
    etcd_lists = {master.name: running.read_flags(context.ssh, master).etcd_servers for master in reachable_masters}
    return membership.table(
        etcd=_names_except(etcd_hosts, removed_names),
        masters=_names_except(masters, removed_names),
        members=members,
        etcd_lists=etcd_lists,
        by_url=name_by_url,
        backends=_backends(context, name_by_address, removed_names, everywhere=everywhere, configured=configured),
        nodes=context.installer.masters.master_nodes(context.kube),
        serving=[master.name for master in serving_masters],
    )


def _new_voting_hosts(context: StepContext, members: Iterable[Member], name_by_url: dict[str, str]) -> list[Host]:
    """Return the plan's hosts that are voting members of etcd; the inventory may not have them yet."""
    if context.plan.adds_to != "etcd" and not context.cluster.own_etcd:
        return []
    voting_urls = [member.client_urls[0] for member in members if member.client_urls and not member.learner]
    voting_names = {name_by_url.get(url) for url in voting_urls}
    return [host for host in context.plan.hosts if host.name in voting_names]


def _names_except(hosts: Iterable[Host], excluded: Collection[str]) -> list[str]:
    return [host.name for host in hosts if host.name not in excluded]


def _backends(
    context: StepContext,
    name_by_address: dict[str, str],
    skipped_hosts: Collection[str],
    *,
    everywhere: bool,
    configured: bool,
) -> list[MembershipRow]:
    """Return one row per load balancer, with the names of its backends that are up.

    If ``configured`` is true, a backend that is down counts too, unless it is unknown or a former master. Load
    balancers on ``skipped_hosts`` are not queried. Load balancers that run on every worker are queried only if
    ``everywhere`` is true.
    """
    runs_on_every_worker = driver_of(context).everywhere
    if runs_on_every_worker and not everywhere:
        return []
    counted_while_down: set[str] = set()
    if configured:
        counted_while_down = name_by_address.keys() - _former_addresses(context)
    rows = []
    for balancer, backends in read_backends(context, skipped_hosts).items():
        addresses = [backend.address for backend in backends if backend.up or backend.address in counted_while_down]
        names = [name_by_address.get(address, address) for address in addresses]
        rows.append(membership.backends(balancer, names))
    return rows


def _former_addresses(context: StepContext) -> set[str]:
    """Return the addresses that may belong to former masters: those of the standby hosts outside the plan.

    A load balancer that was down while a master was removed still lists that master. The result is empty if the plan
    has no hosts.
    """
    planned = {host.name for host in context.plan.hosts}
    if not planned:
        return set()
    return {host.address for host in without(context.cluster.standby, planned)}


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
        """Wait until all sources agree on the control plane's members; raises StepError after the timeout."""
        leaving = [host for host in hosts if context.plan.removes(host)]

        def read_differences() -> list[str]:
            """Read the membership, keep it for the run's result, and return the differences between its sources."""
            table = inspect(context, removed=leaving)
            context.measures["sets"] = table.model_dump(mode="json")
            return table.differences()

        if differences := wait_while(context.clock, read_differences, timeout=SECONDS, every=1.0):
            why = "; ".join(differences)
            raise StepError(f"control-plane membership is not consistent: {why}; waited {limit_text(SECONDS)}")
        return {}


VERIFY_MEMBERSHIP = MembershipConsistent()
