"""Decide what the unfinished runs of other jobs or persons keep a job from changing."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.engine import history
from scaler.errors import GuardError
from scaler.model.inventory import Cluster
from scaler.model.plans.plan import Plan
from scaler.model.plans.pool_plan import PoolPlan
from scaler.model.summaries import host_list, shown

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping

    from scaler.engine.run_summary import Run
    from scaler.jobs.model import NamedJob
    from scaler.model.clouds import CloudCluster


class Blocker(NamedTuple):
    """An unfinished run with its ``own`` hosts; ``blocked`` also has its pools, or the control plane that it concerns.

    Both are empty if its journal does not name its hosts: then it blocks every change of nodes.
    """

    run: Run
    own: set[str]
    blocked: set[str]
    undoable: bool


def blockers(known: history.History, named: NamedJob, inventory: Cluster | CloudCluster | None) -> list[Blocker]:
    """Return the unfinished runs of others that block anything; none if the job's guard ``no_unfinished`` is off."""
    if not named.job.guards.no_unfinished:
        return []
    control_plane = inventory.control_plane if isinstance(inventory, Cluster) else ()
    found = [_as_blocker(known, run, control_plane) for run in known.unfinished() if run.job != named.name]
    return [blocker for blocker in found if blocker.own or not blocker.run.hosts]


def _as_blocker(known: history.History, run: Run, control_plane: Collection[str]) -> Blocker:
    own = known.busy_hosts(run)
    plan = run.plan
    blocked = own | _pools(plan.to_json() if plan else {})
    groups = {plan.adds_to, plan.removes_from} if isinstance(plan, Plan) else set()
    if groups & {"masters", "etcd"} or not own.isdisjoint(control_plane):
        blocked.update(control_plane)
    undoable = bool(run.kind.rollback_by and not run.problem and known.undoable_hosts(run))
    return Blocker(run, own, blocked, undoable)


def must_not_overlap(others: Iterable[Blocker], hosts: Iterable[str], plan: Mapping[str, Any], cluster: str) -> None:
    """Raise GuardError if one of ``others`` blocks one of ``hosts``, or a pool of the ``plan`` in an envelope."""
    wanted = {*hosts, *_pools(plan)}
    for run, own, blocked, undoable in others:
        if own and blocked.isdisjoint(wanted):
            continue
        names = own & wanted or blocked & wanted
        if isinstance(run.plan, PoolPlan):
            pools = run.plan.wants.names | {unit.id: unit.name for unit in run.plan.hosts}
            names = {pools.get(name, name) for name in names}
        what = shown(host_list(sorted(names))) if own else "all nodes"
        ways_out = history.finish_or_abandon_hint(f"{run.name} --cluster {cluster}")
        if undoable:
            ways_out += f"; to undo it: scaler runs rollback {run.name} --cluster {cluster}"
        raise GuardError(
            f"unfinished: {run.name} ({run.change}, {f'job {run.job}' if run.job else 'by hand'}) "
            f"blocks changes of {what}",
            hint=run.repair_hint if run.problem else ways_out,
        )


def _pools(plan: Mapping[str, Any]) -> set[str]:
    """Return the IDs of the cloud's pools that ``plan`` changes."""
    units = {each["id"] for each in plan.get("hosts", ()) if each.get("what") == "pool"}
    return {*units, *plan.get("wants", {}).get("sizes", ())} - {""}
