"""Remove masters, or members of an etcd on its own hosts."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.applied import running
from scaler.control_plane.add import later_steps
from scaler.control_plane.etcd import clients_planning
from scaler.control_plane.remove import etcd_recipe, recipe, removal
from scaler.errors import InputError
from scaler.model.drain import Drain

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.install.masters import Group
    from scaler.model.plans.plan import Plan
    from scaler.session.session import Session


def plan_masters(
    session: Session,
    names: Sequence[str],
    *,
    drain: Drain,
    allow_even: bool,
    dead: bool,
    progress: Callable[[str], None],
) -> Plan:
    """Inspect the cluster and the masters to remove, and return the plan; nothing is changed."""
    leaving = _inspect(
        session, names, group="masters", drain=drain, dead=dead, allow_even=allow_even, progress=progress
    )
    plan = recipe.plan(session.cluster, leaving, drain=drain, allow_even=allow_even)
    plan = clients_planning.add_to_plan(session, plan)
    if session.planning.earlier_rounds.joining("loadbalancers"):
        # The load balancers that take over cannot be checked before they exist.
        return plan
    return later_steps.check(session, plan)


def replan_masters(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster again, and return a plan for what an earlier run's ``plan`` has not completed."""
    return plan_masters(
        session,
        [host.name for host in plan.hosts],
        drain=plan.drain or Drain(),
        allow_even=plan.allow_even,
        dead=bool(plan.dead),
        progress=progress,
    )


def plan_members(
    session: Session, names: Sequence[str], *, allow_even: bool, dead: bool, progress: Callable[[str], None]
) -> Plan:
    """Inspect the cluster and the members to remove, and return the plan; nothing is changed."""
    cluster = session.cluster
    if cluster.has_stacked_etcd:
        raise InputError(
            f"{cluster.hosts_file}: etcd of {cluster.name} runs on its masters",
            hint=f"remove the master with its member: scaler remove-master {' '.join(names)}",
        )
    leaving = _inspect(session, names, group="etcd", drain=Drain(), dead=dead, allow_even=allow_even, progress=progress)
    plan = etcd_recipe.plan(session.cluster, leaving, allow_even=allow_even)
    return later_steps.check(session, clients_planning.add_to_plan(session, plan))


def replan_members(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster again, and return a plan for what an earlier run's ``plan`` has not completed."""
    names = [host.name for host in plan.hosts]
    return plan_members(session, names, allow_even=plan.allow_even, dead=bool(plan.dead), progress=progress)


def _inspect(
    session: Session,
    names: Sequence[str],
    *,
    group: Group,
    drain: Drain,
    dead: bool,
    allow_even: bool,
    progress: Callable[[str], None],
) -> recipe.Removal:
    """Check the removal, also of lost hosts that were moved to standby, or after rounds that add hosts."""
    if dead:
        running.use_for_lost_hosts(session, names, group)
    joining = session.planning.earlier_rounds.joining(group)
    return removal.inspect(
        session, names, group=group, drain=drain, dead=dead, progress=progress, joining=joining, allow_even=allow_even
    )
