"""Add masters, or members of an etcd on its own hosts; for present ones, repair the lists that lack them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.app import addresses, dns_spread, preflight
from scaler.app.control_plane import addition, balancer_checks, balancer_files, etcd_clients, master_nodes, promotion
from scaler.app.control_plane.endpoint import addresses_of
from scaler.app.load_balancers.checks import with_checks
from scaler.errors import InputError, PreflightError
from scaler.plan import file_sources
from scaler.plan import membership as rows
from scaler.plan.membership import RowKind
from scaler.plan.plan import Drain
from scaler.plan.recipes import add_etcd, add_master, member_lists
from scaler.plan.recipes.load_balancers import with_balancers
from scaler.plan.refused import must_be_possible
from scaler.steps.control_plane import membership
from scaler.steps.control_plane.api_servers import why_not_ready
from scaler.steps.etcd import health as etcd_health
from scaler.steps.load_balancers.backends import read_backends

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Sequence

    from scaler.app.session import Session
    from scaler.model.inventory import Host
    from scaler.plan.membership import MembershipRow, MembershipTable
    from scaler.plan.plan import Plan
    from scaler.steps.base import StepContext


def _are_members(hosts: Sequence[Host], group: Sequence[Host]) -> bool:
    """Return whether all ``hosts`` are in the inventory's ``group`` already."""
    return {host.name for host in hosts} <= {host.name for host in group}


def plan_repair(session: Session, change: str, hosts: Sequence[Host], progress: Callable[[str], None]) -> Plan:
    """Read every load balancer and API server, and return the plan for those that differ; nothing is changed."""
    session.require_local_files()
    cluster = session.cluster
    must_be_possible(cluster, change)
    addresses.must_be_known(cluster.control_plane.values())
    progress(f"reading cluster {cluster.name}, and watching etcd for {etcd_health.HOLD_SECONDS:g} s")
    etcd_health.wait_until_stable(session.etcd, session.clock, session.own_members())
    context = session.context_for_planning(change)
    down = {master.name: why for master in cluster.masters if (why := why_not_ready(context, master))}
    with balancer_checks.as_preflight_error():
        table = membership.inspect(context, everywhere=False, configured=True)
        others = tuple(row for row in table.rows if row.kind not in member_lists.KINDS)
        if change == "add-master":
            if only_nodes := _plan_nodes_before_removal(session, table, hosts, progress):
                return only_nodes
            # A missing Node is repaired below, or by a later command if its master is not among the hosts.
            masters = {master.name for master in cluster.masters}
            others = tuple(row for row in others if row.kind is not RowKind.NODES or set(row.hosts) - masters)
        addition.check_membership(table.model_copy(update={"rows": others}), cluster, ())
        lists = [
            *_read_backends(context, down),
            *(row for row in table.rows if row.kind is RowKind.ETCD_LIST and row.hosts),
        ]
    wrong = [row for row in lists if member_lists.difference(row, cluster)]
    if broken := sorted(down.keys() - {row.owner for row in wrong if row.kind is RowKind.ETCD_LIST}):
        raise PreflightError(
            "\n".join(f"the API server of {name} is not available: {down[name]}" for name in broken),
            hint="see why: journalctl -u kube-apiserver there; nothing was changed",
        )
    if wrong:
        session.installer.masters.must_be_changeable(session.ssh, cluster.settings, cluster.masters)
    later = member_lists.balancer_warnings(context.plan, cluster, context.balancers_down)
    plan = member_lists.plan(change, cluster, hosts, wrong, all_ready=not down, later=later)
    if change == "add-master":
        plan = master_nodes.add_to_plan(session, plan, hosts, progress)
    plan = etcd_clients.add_to_plan(session, plan)
    plan = plan.model_copy(update={"hosts": () if plan.empty else tuple(hosts), "skipped": session.skipped_balancers})
    return balancer_files.add_to_plan(session.context(plan), session.ssh)


def _plan_nodes_before_removal(
    session: Session, table: MembershipTable, hosts: Sequence[Host], progress: Callable[[str], None]
) -> Plan | None:
    """Return a plan for the Nodes alone if another member is half removed: its removal needs these Nodes first."""
    cluster = session.cluster
    removed = table.without_vote([host.name for host in cluster.etcd])
    if not removed or any(host.name in removed for host in hosts):
        return None
    plan = member_lists.plan("add-master", cluster, hosts, [], all_ready=False, later=[])
    plan = master_nodes.add_to_plan(session, plan, hosts, progress)
    return None if plan.empty else plan.model_copy(update={"hosts": tuple(hosts)})


def _read_backends(context: StepContext, down: Collection[str]) -> Iterator[MembershipRow]:
    """Yield the backends of each load balancer, without the masters that are ready but get no connections."""
    names = {host.address: host.name for host in context.cluster.hosts().values()}
    masters = {host.name for host in context.cluster.masters}
    for balancer, backends in read_backends(context).items():
        up = {names.get(backend.address, backend.address): backend.up for backend in backends}
        if unknown := [name for name in up if up[name] and name not in masters]:
            raise PreflightError(
                f"backends of {balancer}: {', '.join(unknown)} answers, but is no master in the inventory",
                hint="if it is a master, put it under 'masters'; if not, delete it from that load balancer",
            )
        yield rows.backends(balancer, (name for name in up if up[name] or name in down or name not in masters))


def plan_masters(
    session: Session,
    hosts: Sequence[Host],
    *,
    allow_even: bool,
    progress: Callable[[str], None],
    drain: Drain | None = None,
) -> Plan:
    """Inspect the cluster and the new hosts, and return the plan; nothing is changed."""
    if _are_members(hosts, session.cluster.masters):
        return plan_repair(session, "add-master", hosts, progress)
    plan = plan_new_masters(session, hosts, allow_even=allow_even, progress=progress, drain=drain)
    return session.with_balancers(etcd_clients.add_to_plan(session, plan))


def plan_new_masters(
    session: Session,
    hosts: Sequence[Host],
    *,
    allow_even: bool,
    progress: Callable[[str], None],
    lost: Sequence[Host] = (),
    drain: Drain | None = None,
) -> Plan:
    """Return the plan that adds ``hosts``, as if the ``lost`` masters, which the session lacks, were removed."""
    snapshot = addition.inspect(session, hosts, becomes="masters", progress=progress, lost=lost)
    away = {host.name for host in lost}
    voters, backends = snapshot.table.hosts_of(RowKind.VOTERS) - away, snapshot.table.hosts_of(RowKind.BACKENDS) - away
    states = {host.name: add_master.master_state(host, session.cluster, voters, backends) for host in hosts}
    plan = add_master.plan(
        session.cluster,
        snapshot.state,
        hosts,
        states,
        voters=voters,
        allow_even=allow_even,
        warnings=snapshot.warnings,
        existing=snapshot.existing,
        build=snapshot.build,
        addresses=addresses_of(session.cluster.settings.api_host),
        rejoins=snapshot.rejoins,
    )
    plan = dns_spread.add_to_join(session, plan)
    plan = promotion.add_to_plan(session, snapshot.state, plan, drain or Drain())
    plan = file_sources.add_to_plan(session.cluster, snapshot.state, plan)
    plan = preflight.with_preparation(session, plan, snapshot.findings)
    if balancers := [plan.host(name) for name in plan.hosts_of("adds-balancer")]:
        grown = session.cluster.model_copy(update={"masters": (*session.cluster.masters, *plan.hosts)})
        return with_checks(session, with_balancers(grown, balancers), plan, progress=progress)
    return plan


def replan_masters(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster again, and return a plan for what an earlier run's ``plan`` has not completed."""
    return plan_masters(session, plan.hosts, allow_even=plan.allow_even, progress=progress, drain=plan.drain)


def plan_members(session: Session, hosts: Sequence[Host], *, allow_even: bool, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster and the new hosts, and return the plan; nothing is changed."""
    cluster = session.cluster
    if cluster.own_etcd:
        raise InputError(
            f"{cluster.hosts_file}: etcd of {cluster.name} runs on its masters",
            hint=f"add a master, which gets a member: scaler add-master {' '.join(host.name for host in hosts)}",
        )
    if _are_members(hosts, cluster.etcd):
        return plan_repair(session, "add-etcd", hosts, progress)
    snapshot = addition.inspect(session, hosts, becomes="etcd", progress=progress)
    voters = snapshot.table.hosts_of(RowKind.VOTERS)
    plan = add_etcd.plan(
        cluster, hosts, voters=voters, allow_even=allow_even, warnings=snapshot.warnings, build=snapshot.build
    )
    plan = plan.model_copy(update={"inherited_variables": snapshot.existing.inherited_variables})
    plan = preflight.with_fence(session, plan)
    return session.with_balancers(etcd_clients.add_to_plan(session, plan))


def replan_members(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster again, and return a plan for what an earlier run's ``plan`` has not completed."""
    return plan_members(session, plan.hosts, allow_even=plan.allow_even, progress=progress)
