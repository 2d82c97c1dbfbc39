"""Add masters, or members of an etcd on its own hosts; for present ones, repair the lists that lack them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.control_plane.add import addition, etcd_recipe, later_steps, promotion, recipe
from scaler.control_plane.add.repair import plan_repair
from scaler.control_plane.endpoint import addresses_of
from scaler.control_plane.etcd import clients_planning
from scaler.control_plane.load_balancers import checks as load_balancer_checks
from scaler.errors import InputError
from scaler.inventory import preview
from scaler.model.drain import Drain
from scaler.model.membership import RowKind
from scaler.model.plans.step import Tag
from scaler.nodes.join import amendments, preflight

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.model.inventory import Host
    from scaler.model.plans.plan import Plan
    from scaler.session.session import Session


def _are_members(hosts: Sequence[Host], group: Sequence[Host]) -> bool:
    """Return whether all ``hosts`` are in the inventory's ``group`` already."""
    return {host.name for host in hosts} <= {host.name for host in group}


def plan_masters(
    session: Session,
    hosts: Sequence[Host],
    *,
    allow_even: bool,
    progress: Callable[[str], None],
    drain: Drain | None = None,
) -> Plan:
    """Return the plan that makes ``hosts`` masters, or repairs them if they are masters; nothing is changed."""
    if _are_members(hosts, session.cluster.masters):
        return plan_repair(session, "masters", hosts, progress)
    plan = plan_new_masters(session, hosts, allow_even=allow_even, progress=progress, drain=drain)
    plan = clients_planning.add_to_plan(session, plan)
    return later_steps.check(session, plan)


def plan_new_masters(
    session: Session,
    hosts: Sequence[Host],
    *,
    allow_even: bool,
    progress: Callable[[str], None],
    lost: Sequence[Host] = (),
    drain: Drain | None = None,
) -> Plan:
    """Inspect the cluster and ``hosts``, and return the plan that adds them as masters.

    ``lost`` are permanently lost masters that replace-master removes first; the plan treats them as removed.
    """
    hosts = preview.as_members(session.cluster, hosts, "masters")
    snapshot = addition.inspect(session, hosts, becomes="masters", progress=progress, lost=lost, allow_even=allow_even)
    lost_names = {host.name for host in lost}
    voters = snapshot.membership_table.hosts_of(RowKind.VOTERS) - lost_names
    backends = snapshot.membership_table.hosts_of(RowKind.BACKENDS) - lost_names
    master_states = {host.name: recipe.master_state(host, session.cluster, voters, backends) for host in hosts}
    endpoint_addresses = addresses_of(session.cluster.settings.api_host)
    plan = recipe.plan(
        session.cluster,
        snapshot.state,
        hosts,
        master_states,
        voters=voters,
        allow_even=allow_even,
        warnings=snapshot.warnings,
        existing=snapshot.inherited_settings,
        build=snapshot.build,
        addresses=endpoint_addresses,
        rejoins=snapshot.rejoins,
    )
    plan = amendments.add_to_plan(session, snapshot.state, plan, snapshot.findings)
    plan = promotion.add_to_plan(session, snapshot.state, plan, drain or Drain())
    return _check_and_plan_new_balancers(session, plan, progress)


def _check_and_plan_new_balancers(session: Session, plan: Plan, progress: Callable[[str], None]) -> Plan:
    """Check the new masters that also become load balancers; return ``plan`` with the fixes that the hosts need."""
    new_balancers = [plan.host(name) for name in plan.hosts_of(Tag.ADDS_BALANCER)]
    if not new_balancers:
        return plan
    all_masters = (*session.cluster.masters, *plan.hosts)
    future_cluster = session.cluster.model_copy(update={"masters": all_masters})
    future_cluster = future_cluster.with_balancers(new_balancers)
    return load_balancer_checks.with_checks(session, future_cluster, plan, progress=progress)


def replan_masters(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster again, and return a plan for what an earlier run's ``plan`` has not completed."""
    return plan_masters(session, plan.hosts, allow_even=plan.allow_even, progress=progress, drain=plan.drain)


def plan_members(session: Session, hosts: Sequence[Host], *, allow_even: bool, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster and the new hosts, and return the plan; nothing is changed."""
    cluster = session.cluster
    if cluster.has_stacked_etcd:
        names = " ".join(host.name for host in hosts)
        raise InputError(
            f"{cluster.hosts_file}: etcd of {cluster.name} runs on its masters",
            hint=f"add a master, which gets a member: scaler add-master {names}",
        )
    if _are_members(hosts, cluster.etcd):
        return plan_repair(session, "etcd", hosts, progress)
    hosts = preview.as_members(cluster, hosts, "etcd")
    snapshot = addition.inspect(session, hosts, becomes="etcd", progress=progress, allow_even=allow_even)
    voters = snapshot.membership_table.hosts_of(RowKind.VOTERS)
    plan = etcd_recipe.plan(
        cluster, hosts, voters=voters, allow_even=allow_even, warnings=snapshot.warnings, build=snapshot.build
    )
    plan = preflight.with_preparation(session, plan, snapshot.findings)
    plan = clients_planning.add_to_plan(session, plan)
    return later_steps.check(session, plan)


def replan_members(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster again, and return a plan for what an earlier run's ``plan`` has not completed."""
    return plan_members(session, plan.hosts, allow_even=plan.allow_even, progress=progress)
