"""Resume a run on a managed cluster, by the absolute numbers that it requested and by the present state."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud import pools, rebalancing, recipes, remove_nodes, scale
from scaler.cloud.replace import runs as replacements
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


def plan_resume(
    session: CloudSession, run: Run, all_runs: Sequence[Run], *, progress: Callable[[str], None]
) -> PoolPlan:
    """Read the present state and return the plan for the rest of ``run``; change nothing."""
    intended = run.must_be_understood()
    if not isinstance(intended, PoolPlan):
        raise InputError(f"run {run.name} changed hosts of a self-managed cluster")
    if intended.wants.replacement:
        return replacements.plan_rest(session, run, intended, all_runs).model_copy(update={"resumes": run.name})
    others = history.changed_later(run, all_runs)
    if others and set(others) >= {host.name for host in intended.hosts}:
        later = ", ".join(sorted(set(others.values())))
        raise InputError(f"run {run.name} was taken over by {later}", hint=f"see scaler runs show {later}")
    rest = _plan_rest(session, intended, run, set(others), progress).model_copy(update={"resumes": run.name})
    return rebalancing.with_warning(session, rest)


def _plan_rest(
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
        options = scale.ScaleOptions(
            wants.autoscaler,
            plan.on_failure == "undo",
            provider_picks=wants.provider_picks,
            drain=drain,
            verify=wants.verify is not None,
            earlier_verify=wants.verify,
            earlier_nodes=_known_nodes(run, wants),
        )
        rest = scale.prepare(
            session, wants.pool, str(wants.size), options, progress=progress, begun=_last_operation(run, "set-size")
        )
        # A rollback restores the size from before the first run.
        return rest.wanting(had=wants.had)
    if plan.change == recipes.SHRINK:
        at_once = max((len(s.hosts) for s in plan.steps if s.step == "pool_instances_removed"), default=1)
        names = [host.name for host in plan.hosts if host.name not in others]
        rest = remove_nodes.prepare(
            session,
            names,
            drain,
            max_unavailable=at_once,
            autoscaler=wants.autoscaler,
            progress=progress,
            known=wants.machines,
        )
        return rest.model_copy(
            update={"warnings": (*rest.warnings, *_replacement_warnings(session, wants, rest.wants))}
        )
    if plan.change == recipes.CREATE and wants.spec:
        creation = pools.create(session, wants.spec, like=wants.pool, verify=wants.verify is not None, resuming=True)
        return creation.wanting(there=_known_nodes(run, wants))
    if plan.change == recipes.DELETE:
        return _plan_rest_of_deletion(session, plan, drain)
    if plan.change == recipes.AUTOSCALE and wants.autoscaling:
        bounds = wants.autoscaling
        # A cloud without an autoscaler also has ``on=False``, but the run did not request that.
        off = not bounds.on and "autoscaler" in session.cloud.offers
        return pools.autoscale(session, wants.pool, low=bounds.min, high=bounds.max, off=off)
    if plan.change == recipes.MASTERS:
        # The step skips machines that are masters already, and waits for all of them.
        step = StepSpec(step="cloud_masters_added", hosts=tuple(host.name for host in plan.hosts))
        return plan.model_copy(update={"steps": (step,), "without_api": False})
    raise InputError(f"{plan.change} cannot be resumed")


def _plan_rest_of_deletion(session: CloudSession, plan: PoolPlan, drain: Drain) -> PoolPlan:
    pool = session.cloud.pool(plan.wants.pool)
    if pool is not None and pool.state != "deleting":
        return pools.delete(session, pool.id, drain)
    remaining = (StepSpec(step="pool_deleted", hosts=(plan.hosts[-1].name,)),)
    units = tuple(host for host in plan.hosts if host.what == "pool")
    return plan.model_copy(
        update={"hosts": units, "steps": remaining if pool else (), "identities": {}, "pods": (), "without_api": False}
    )


def _replacement_warnings(session: CloudSession, first: Wants, rest: Wants) -> list[str]:
    """Return a message for each pool whose target is above the size that was to remain.

    A run that was killed may not have lowered the target.
    """
    warnings = []
    for pool in session.cloud.pools():
        leaving = sum(machine.pool == pool.id and machine.lowers_size for machine in rest.machines.values())
        remaining = first.sizes.get(pool.id, pool.target) + leaving
        if pool.target > remaining:
            warnings.append(
                f"pool {pool.name} has a target of {pool.target} nodes, {remaining} were to remain: the cloud replaces "
                f"the removed nodes; remove the newest: scaler scale --pool {pool.name} --to {remaining}"
            )
    return warnings


def _known_nodes(run: Run, first: Wants) -> dict[str, str] | None:
    """Return the Nodes not to report as added: those from before the change, and those that ``run`` has reported."""
    recorded = [fact["there"] for fact in run.facts if "there" in fact]
    # A run that was killed or stopped wrote its Nodes only to the journal, and did not report them.
    return recorded[-1] if recorded and run.status in {"done", "failed"} else first.there


def _last_operation(run: Run, change: str) -> Operation | None:
    """Return the last operation for ``change`` in the journal of the run."""
    operations = [Operation.model_validate(fact["operation"]) for fact in run.facts if "operation" in fact]
    return next((operation for operation in reversed(operations) if operation.change == change), None)
