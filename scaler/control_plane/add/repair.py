"""Plan the repair of masters and etcd members that the inventory has already: of their lists, and of their Nodes."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.control_plane.add import addition, master_nodes, repair_recipe
from scaler.control_plane.etcd import clients_planning, watch
from scaler.control_plane.etcd import health as etcd_health
from scaler.control_plane.load_balancers import files as balancer_files
from scaler.control_plane.load_balancers import plan_checks
from scaler.control_plane.load_balancers.steps.backends import read_backends
from scaler.control_plane.steps import membership
from scaler.control_plane.steps.api_servers import why_not_ready
from scaler.engine import down_balancers
from scaler.engine.own_members import member_ids_added_by_scaler
from scaler.errors import PreflightError
from scaler.install.reference import master_routes
from scaler.model import membership as rows
from scaler.model.findings import Finding
from scaler.model.inventory import Host
from scaler.model.membership import RowKind
from scaler.model.plans.changes import ADD_COMMANDS
from scaler.model.plans.plan import NodeEntries, Plan
from scaler.session import addresses
from scaler.session.refusals import must_be_possible
from scaler.session.session import Session

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Mapping, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.install.masters import Group
    from scaler.model.inventory import Cluster, Host
    from scaler.model.membership import MembershipRow, MembershipTable
    from scaler.model.plans.plan import Plan
    from scaler.session.session import Session


def plan_repair(session: Session, group: Group, hosts: Sequence[Host], progress: Callable[[str], None]) -> Plan:
    """Return the plan for ``hosts`` that are in ``group`` already; nothing is changed.

    The plan corrects the backends and ``--etcd-servers`` that differ from the inventory, and masters' Nodes and routes.
    """
    session.require_local_files()
    cluster = session.cluster
    must_be_possible(session, ADD_COMMANDS[group])
    addresses.must_be_known(cluster.control_plane.values())

    progress(f"reading cluster {cluster.name}, and watching etcd for {etcd_health.HOLD_SECONDS:g} s")
    own_members = member_ids_added_by_scaler(session.name, session.etcd)
    with watch.watching(partial(etcd_health.wait_until_stable, session.etcd, session.clock, own_members)):
        return _plan(session, group, hosts, progress)


def _plan(session: Session, group: Group, hosts: Sequence[Host], progress: Callable[[str], None]) -> Plan:
    cluster = session.cluster
    change = ADD_COMMANDS[group]
    context = session.context_for_planning(change)
    unready = _find_unready_api_servers(context)
    with plan_checks.as_preflight_error():
        table = membership.inspect(context, query_workers=False, include_down_backends=True)
        if group == "masters":
            nodes_plan = _plan_nodes_before_removal(session, table, hosts, progress)
            if nodes_plan:
                return nodes_plan
        addition.check_membership(_without_repairable_rows(table, cluster, group), cluster, new=())
        backend_lists = list(_read_backends(context, unready))

    etcd_lists = [row for row in table.rows if row.kind is RowKind.ETCD_LIST and row.hosts]
    wrong_lists = [row for row in backend_lists + etcd_lists if repair_recipe.difference(row, cluster)]
    _must_be_repairable(unready, wrong_lists)
    if wrong_lists:
        session.installer.masters.must_be_changeable(session.ssh, cluster.settings, cluster.masters)

    warnings = down_balancers.balancer_warnings(context.plan, cluster, context.balancers_down)
    plan = repair_recipe.plan(change, cluster, hosts, wrong_lists, all_ready=not unready, later=warnings)
    if group == "masters":
        plan = master_nodes.add_to_plan(session, plan, hosts, progress)
        plan = with_route_repair(session, plan, hosts)
    plan = clients_planning.add_to_plan(session, plan)
    changing = () if plan.empty else tuple(hosts)
    plan = session.with_skipped_balancers(plan.model_copy(update={"hosts": changing}))
    return balancer_files.add_to_plan(session.context(plan), session.ssh)


def _find_unready_api_servers(context: StepContext) -> dict[str, str]:
    """Return the masters whose API server is not ready, each with the reason."""
    reasons = {master.name: why_not_ready(context, master) for master in context.cluster.masters}
    return {name: reason for name, reason in reasons.items() if reason}


def _without_repairable_rows(table: MembershipTable, cluster: Cluster, group: Group) -> MembershipTable:
    """Return ``table`` with only the rows that a repair of ``group`` cannot correct."""
    masters = {master.name for master in cluster.masters}
    remaining = []
    for row in table.rows:
        if row.kind in repair_recipe.KINDS:
            continue
        # add-master repairs a missing Node, but not a Node of a master that the inventory lacks.
        if group == "masters" and row.kind is RowKind.NODES and masters.issuperset(row.hosts):
            continue
        remaining.append(row)
    return table.model_copy(update={"rows": tuple(remaining)})


def _must_be_repairable(unready: Mapping[str, str], wrong_lists: Sequence[MembershipRow]) -> None:
    """Raise PreflightError for the ``unready`` API servers, unless a wrong ``--etcd-servers`` may be the cause."""
    with_wrong_etcd_list = {row.owner for row in wrong_lists if row.kind is RowKind.ETCD_LIST}
    broken = sorted(unready.keys() - with_wrong_etcd_list)
    if broken:
        lines = [f"the API server of {name} is not available: {unready[name]}" for name in broken]
        raise PreflightError("\n".join(lines), hint="see why: journalctl -u kube-apiserver there; nothing was changed")


def _plan_nodes_before_removal(
    session: Session, table: MembershipTable, hosts: Sequence[Host], progress: Callable[[str], None]
) -> Plan | None:
    """Return a plan that repairs only the Nodes of ``hosts``, if another master is partially removed; else None.

    That removal cannot be finished until these Nodes are repaired.
    """
    cluster = session.cluster
    partially_removed = table.without_vote([host.name for host in cluster.etcd])
    if not partially_removed or any(host.name in partially_removed for host in hosts):
        return None
    empty_plan = repair_recipe.plan("add-master", cluster, hosts, wrong=[], all_ready=False, later=[])
    plan = master_nodes.add_to_plan(session, empty_plan, hosts, progress)
    if plan.empty:
        return None
    return plan.model_copy(update={"hosts": tuple(hosts)})


def _read_backends(context: StepContext, unready: Collection[str]) -> Iterator[MembershipRow]:
    """Yield the backends of each load balancer; raises PreflightError if a backend answers, but is no master."""
    name_by_address = {host.address: host.name for host in context.cluster.hosts().values()}
    masters = {host.name for host in context.cluster.masters}
    ready_masters = masters.difference(unready)
    for balancer, backends in read_backends(context).items():
        is_up = {}
        for backend in backends:
            name = name_by_address.get(backend.address, backend.address)
            is_up[name] = backend.up
        unknown = [name for name in is_up if is_up[name] and name not in masters]
        if unknown:
            raise PreflightError(
                f"backends of {balancer}: {', '.join(unknown)} answers, but is no master in the inventory",
                hint="if it is a master, put it under 'masters'; if not, delete it from that load balancer",
            )
        # A ready master that gets no connections counts as missing, so that the plan updates this load balancer.
        names = [name for name in is_up if is_up[name] or name not in ready_masters]
        yield rows.backends(balancer, names)


def with_route_repair(session: Session, plan: Plan, hosts: Sequence[Host]) -> Plan:
    """Return ``plan`` with the step that repairs the routes of the masters ``hosts``, if they need that."""
    if not session.cluster.settings.adopted:
        return plan
    repairs = master_routes.plan_repair(session.ssh, session.cluster, kube.inspect(session.kube), hosts)
    if not repairs:
        return plan
    warnings = [
        Finding.impact("routes-repaired", f"its routes change: {master_routes.describe(changes)}", subject=name)
        for name, changes in repairs.items()
    ]
    return repair_recipe.with_routes(plan, NodeEntries(master_routes=repairs)).with_warnings(*warnings)
