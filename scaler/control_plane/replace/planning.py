"""Replace a master with another host."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.control_plane.add import later_steps
from scaler.control_plane.add import planning as add
from scaler.control_plane.etcd import clients_planning
from scaler.control_plane.etcd.health import Reason, UnstableError
from scaler.control_plane.remove import planning as remove
from scaler.control_plane.remove import recipe as remove_master
from scaler.control_plane.remove import removal
from scaler.control_plane.replace import recipe as replace_master
from scaler.engine import history
from scaler.errors import GuardError, InputError, PreflightError
from scaler.model.drain import Drain

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan
    from scaler.session.session import Session


def prepare(
    session: Session, old: str, new: Host, *, drain: Drain, dead: bool, progress: Callable[[str], None]
) -> Plan:
    """Inspect the cluster, the master to remove and the new host, and return one plan; nothing is changed."""
    cluster = session.cluster
    old = host.name if (host := cluster.host_named(old)) else old
    if new.name == old:
        raise InputError(f"{old} cannot replace itself", hint="remove it, then add it again")
    leaving = removal.choose(cluster, [old], "masters")
    is_master = any(new.name == master.name for master in cluster.masters)
    if is_master and leaving and not _is_begun(cluster, old, new):
        raise InputError(
            f"{new.name} is a master already: {old} would be removed without a replacement",
            hint=f"scaler remove-master {old}; or name a host that is no master",
        )
    # Once a lost master is removed, an earlier run may have begun to add the new one.
    joining = () if is_master or (dead and leaving) else (new,)
    found = removal.inspect(session, [old], group="masters", drain=drain, dead=dead, progress=progress, joining=joining)
    # The number of masters does not change, so an even number is allowed.
    removed = remove_master.plan(session.cluster, found, drain=drain, allow_even=True)
    lost = leaving if dead else ()
    staying = session.without(lost) if lost else session
    try:
        added = (
            None
            if is_master
            else add.plan_new_masters(staying, [new], allow_even=True, progress=progress, lost=lost, drain=drain)
        )
    except (GuardError, PreflightError) as e:
        # No master is added beside one that is unhealthy, but that one can be removed.
        unhealthy = isinstance(e, UnstableError) and e.reason is Reason.UNHEALTHY
        if (
            leaving
            and not dead
            and (unhealthy or (cluster.settings.masters_are_nodes and not removed.identities[old].uid))
        ):
            e.hint += f"; if {old} is the cause, add {new.name} after: scaler remove-master {old} --allow-even"
        raise
    plan = replace_master.plan(cluster, removed, added)
    return later_steps.check(session, clients_planning.add_to_plan(session, plan))


def replan(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster again, and return a plan for what an earlier run's ``plan`` has not completed."""
    drain, dead = plan.drain or Drain(), bool(plan.dead)
    # The plan may have fewer hosts by now: a finished one is in the inventory, or was removed from it.
    named = dict.fromkeys((*(name for spec in plan.steps for name in spec.hosts), *plan.present))
    old = next(name for name in named if name not in plan.joins)
    # A later run may have taken the new host over; the inventory has it then.
    known = session.cluster.hosts() | {host.name: host for host in plan.hosts}
    if not plan.joins:
        return remove.plan_masters(session, [old], drain=drain, allow_even=True, dead=dead, progress=progress)
    if plan.joins[0] not in known:
        raise InputError(f"{plan.joins[0]} is not in the inventory", hint=f"scaler replace-master {old} HOST")
    return prepare(session, old, known[plan.joins[0]], drain=drain, dead=dead, progress=progress)


def _is_begun(cluster: Cluster, old: str, new: Host) -> bool:
    """Return whether an earlier run started this replacement, and so may have added the new master already."""
    for run in history.runs(cluster.name):
        replaces_master = run.kind.group == "masters" and bool(run.kind.join_steps and run.kind.leave_steps)
        if replaces_master and old in run.hosts and new.name in run.hosts:
            return True
    return False
