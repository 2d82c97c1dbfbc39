"""Resume a run on a managed cluster, by the absolute numbers that it requested and by the present state."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud import pools, recipes, remove_nodes, scale
from scaler.engine import history
from scaler.errors import ConflictError, InputError
from scaler.model.pools import Operation
from scaler.plan.plan import Drain, StepSpec
from scaler.plan.pool_plan import PoolPlan

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.cloud.session import CloudSession
    from scaler.engine.history import Run
    from scaler.plan.pool_plan import Wants


def resumed(session: CloudSession, run: Run, all_runs: Sequence[Run], *, progress: Callable[[str], None]) -> PoolPlan:
    """Read the present state and return the plan for the rest of ``run``; change nothing."""
    intended = run.must_be_understood()
    if not isinstance(intended, PoolPlan):
        raise InputError(f"run {run.name} changed hosts of a binary cluster")
    others = history.changed_later(run, all_runs)
    if others and set(others) >= {host.name for host in intended.hosts}:
        later = ", ".join(sorted(set(others.values())))
        raise InputError(f"run {run.name} was taken over by {later}", hint=f"see scaler runs show {later}")
    return _again(session, intended, run, set(others), progress).model_copy(update={"resumes": run.name})


def _again(
    session: CloudSession, plan: PoolPlan, run: Run, others: set[str], progress: Callable[[str], None]
) -> PoolPlan:
    wants, drain = plan.wants, plan.drain or Drain()
    if plan.change == recipes.GROW:
        pool = session.find(wants.pool)
        if pool.target not in {wants.before, wants.size}:
            raise ConflictError(
                f"pool {pool.name} was to have {wants.size} nodes in place of {wants.before}, now it has {pool.target}",
                hint=f"it was changed since; set the size: scaler scale --pool {pool.name} --to {wants.size}",
            )
        # Use the absolute size that was meant then: another "+3" would add more nodes.
        how = scale.How(
            wants.autoscaler,
            plan.on_failure == "undo",
            provider_picks=wants.provider_picks,
            drain=drain,
            verify=wants.verify is not None,
            known=wants.verify,
            there=_there(run, wants),
        )
        again = scale.prepare(
            session, wants.pool, str(wants.size), how, progress=progress, begun=_begun(run, "set-size")
        )
        # A rollback restores the size from before the first run.
        return again.wanting(had=wants.had)
    if plan.change == recipes.SHRINK:
        at_once = max((len(s.hosts) for s in plan.steps if s.step == "pool_instances_removed"), default=1)
        names = [host.name for host in plan.hosts if host.name not in others]
        again = remove_nodes.prepare(
            session,
            names,
            drain,
            max_unavailable=at_once,
            autoscaler=wants.autoscaler,
            progress=progress,
            known=wants.machines,
        )
        return again.model_copy(update={"warnings": (*again.warnings, *_refilled(session, wants, again.wants))})
    if plan.change == recipes.CREATE and wants.spec:
        spec, verify = wants.spec, wants.verify is not None
        made = pools.create(session, spec.name, like=wants.pool, size=spec.size, verify=verify, again=True)
        return made.wanting(there=_there(run, wants))
    if plan.change == recipes.DELETE:
        return _deleted(session, plan, drain)
    if plan.change == recipes.AUTOSCALE and wants.autoscaling:
        bounds = wants.autoscaling
        # A cloud without an autoscaler also has ``on=False``, but the run did not request that.
        off = not bounds.on and "autoscaler" in session.cloud.offers
        return pools.autoscale(session, wants.pool, low=bounds.min, high=bounds.max, off=off)
    if plan.change == recipes.MASTERS:
        # The step skips machines that are masters already, and waits for all of them.
        return plan
    raise InputError(f"{plan.change} cannot be resumed")


def _deleted(session: CloudSession, plan: PoolPlan, drain: Drain) -> PoolPlan:
    pool = session.cloud.pool(plan.wants.pool)
    if pool is not None and pool.state != "deleting":
        return pools.delete(session, pool.id, drain)
    left = (StepSpec(step="pool_deleted", hosts=(plan.hosts[-1].name,)),)
    units = tuple(host for host in plan.hosts if host.what == "pool")
    return plan.model_copy(update={"hosts": units, "steps": left if pool else (), "seen": {}, "pods": ()})


def _refilled(session: CloudSession, first: Wants, again: Wants) -> list[str]:
    """Return a message for each pool whose target is above the size that was to remain.

    A run that was killed may not have lowered the target.
    """
    items = []
    for pool in session.cloud.pools():
        going = sum(machine.pool == pool.id and bool(machine.instance) for machine in again.machines.values())
        left = first.sizes.get(pool.id, pool.target) + going
        if pool.target > left:
            items.append(
                f"pool {pool.name} has a target of {pool.target} nodes, {left} were to remain: others start in place "
                f"of those that went; remove the newest: scaler scale --pool {pool.name} --to {left}"
            )
    return items


def _there(run: Run, first: Wants) -> dict[str, str] | None:
    """Return the Nodes not to report as added: those from before the change, and those that ``run`` has reported."""
    items = [fact["there"] for fact in run.facts if "there" in fact]
    # A run that was killed or stopped wrote its Nodes only to the journal, and did not report them.
    return items[-1] if items and run.status in {"done", "failed"} else first.there


def _begun(run: Run, change: str) -> Operation | None:
    """Return the last operation for ``change`` in the journal of the run."""
    items = [Operation.model_validate(fact["operation"]) for fact in run.facts if "operation" in fact]
    return next((operation for operation in reversed(items) if operation.change == change), None)
