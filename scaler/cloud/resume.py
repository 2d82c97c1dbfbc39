"""Plan the rest of a run on a managed cluster, from the absolute numbers that it requested and the present state."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.cloud import pools, rebalancing, remove_nodes, scale
from scaler.cloud.machines import not_leaving
from scaler.cloud.old_machines import OldMachines
from scaler.cloud.recipes import pools as pool_recipe
from scaler.cloud.replace import runs as replacements
from scaler.cloud.steps.remove_instances import REMOVE_INSTANCES
from scaler.cloud.steps.resize_pool import WITHDRAW_REQUESTS
from scaler.engine import history
from scaler.engine.earlier_runs import earlier_runs
from scaler.errors import ConflictError, InputError
from scaler.model.drain import Drain
from scaler.model.findings import Finding
from scaler.model.journal_facts import NodesReported, OperationStarted, facts_of_type
from scaler.model.plans.known_steps import step_matches
from scaler.model.plans.pool_plan import PoolPlan
from scaler.model.plans.step import DrainStep
from scaler.model.sizes import SizeRange

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Sequence

    from scaler.cloud.session import CloudSession
    from scaler.engine.run_summary import Run
    from scaler.model.plans.pool_plan import NodeMachine, Wants
    from scaler.model.pools import Autoscaling, Change, Operation, Pool


class ResumedRun(NamedTuple):
    """The ``run`` that is resumed, among ``all_runs`` of its cluster."""

    run: Run
    all_runs: Sequence[Run]
    progress: Callable[[str], None]


def plan_resume(
    session: CloudSession, run: Run, all_runs: Sequence[Run], *, progress: Callable[[str], None]
) -> PoolPlan:
    """Read the present state and return the plan for the rest of ``run``; change nothing."""
    intended = run.must_be_understood()
    if not isinstance(intended, PoolPlan):
        raise InputError(f"run {run.name} changed hosts of a self-managed cluster")
    if not intended.kind.replan:
        raise InputError(f"{intended.change} cannot be resumed")
    changed_later = history.changed_later(run, all_runs)
    is_taken_over = changed_later and all(host.name in changed_later for host in intended.hosts)
    # A replacement has its own rules for that.
    if is_taken_over and not intended.wants.replacement:
        later = ", ".join(sorted(set(changed_later.values())))
        raise InputError(f"run {run.name} was taken over by {later}", hint=f"see scaler runs show {later}")
    replan = intended.kind.replan()
    rest = replan(session, intended, ResumedRun(run, all_runs, progress))
    return rebalancing.with_warning(session, rest.model_copy(update={"resumes": run.name}))


def replan_replacement(session: CloudSession, plan: PoolPlan, resumed: ResumedRun) -> PoolPlan:
    """Plan the rest of the replacement of a pool or a node."""
    return replacements.plan_rest(session, resumed.run, plan, resumed.all_runs)


def replan_size(session: CloudSession, plan: PoolPlan, resumed: ResumedRun) -> PoolPlan:
    """Plan the absolute size that the run requested: another "+3" would add more nodes."""
    wants = plan.wants
    pool = session.find(wants.pool)
    if pool.target not in {wants.before, wants.size}:
        raise ConflictError(
            f"pool {pool.name} was to have {wants.size} nodes in place of {wants.before}, now it has {pool.target}",
            hint=f"it was changed since; set the size: scaler scale --pool {pool.name} --to {wants.size}",
        )
    known_nodes = _known_nodes(resumed.run, wants)
    options = scale.ScaleOptions(
        autoscaler=wants.autoscaler,
        rollback=plan.on_failure == "undo",
        provider_picks=wants.provider_picks,
        drain=plan.drain or Drain(),
        verify=wants.verify is not None,
        earlier_verify=wants.verify,
        earlier_machines=None if known_nodes is None else OldMachines(known_nodes, wants.unjoined),
        limits=SizeRange(wants.limits.min, wants.limits.max) if wants.limits else SizeRange(),
    )
    begun = next(reversed(_operations(resumed.run, "set-size")), None)
    rest = scale.prepare(session, wants.pool, str(wants.size), options, progress=resumed.progress, begun=begun)
    # A rollback restores the size from before the first run.
    return rest.wanting(original_size=wants.original_size)


def replan_removal(session: CloudSession, plan: PoolPlan, resumed: ResumedRun) -> PoolPlan:
    """Plan the removal of the nodes that no later run has taken over."""
    changed_later = history.changed_later(resumed.run, resumed.all_runs)
    names = [host.name for host in plan.hosts if host.name not in changed_later]
    options = remove_nodes.RemovalOptions(
        plan.drain or Drain(),
        max_unavailable=max(map(len, plan.batches(DrainStep)), default=1),
        autoscaler=plan.wants.autoscaler,
        limits=plan.wants.limits,
        give_up_missing=plan.has_step(WITHDRAW_REQUESTS),
        keep=plan.wants.keep,
    )
    known = _known_machines(session, plan, resumed)
    rest = remove_nodes.prepare(session, names, options, progress=resumed.progress, known=known)
    high_targets = list(_high_targets(session, plan.wants, rest.wants, changed_later))
    limits = plan.wants.autoscaling
    if rest.empty and limits:
        # The limits are set last.
        pool = session.cloud.pool(plan.wants.pool)
        if pool and _still_needs(pool, limits):
            rest = pool_recipe.autoscale(session.name, pool, limits)
    return rest.with_warnings(*high_targets)


def _still_needs(pool: Pool, limits: Autoscaling) -> bool:
    """Return whether ``pool`` lacks ``limits``; they are outdated if it was resized or switched since."""
    return pool.autoscaled == limits.on and limits.min <= pool.target <= limits.max and not pool.has(limits)


def _known_machines(session: CloudSession, plan: PoolPlan, resumed: ResumedRun) -> dict[str, NodeMachine]:
    """Return the machines of the run, and mark those that the cloud is still terminating."""
    run = resumed.run
    in_progress: set[str] = set()
    for earlier in earlier_runs(plan, resumed.all_runs).all_runs():
        for operation in _operations(earlier, "remove-instances"):
            was_accepted = operation.id or operation.request
            if was_accepted and session.cloud.poll(operation).state == "running":
                in_progress.update(operation.instances)
    changing = {pool.id for pool in session.cloud.pools() if pool.state == "changing"}
    machines = {}
    for name, machine in plan.wants.machines.items():
        # A run that was killed may not have recorded the response.
        begun = any(step_matches(step, REMOVE_INSTANCES) for step in run.begun.get(name, ())) and name not in run.undone
        may_be_requested = begun or machine.terminating
        terminating = machine.instance in in_progress or (may_be_requested and machine.pool in changing)
        machines[name] = machine.model_copy(update={"terminating": terminating})
    return machines


def replan_creation(session: CloudSession, plan: PoolPlan, resumed: ResumedRun) -> PoolPlan:
    """Plan the creation of the pool, or only the wait for its nodes."""
    wants = plan.wants
    if not wants.spec:
        raise InputError(f"run {resumed.run.name} cannot be resumed: its journal lacks the new pool")
    creation = pools.create(session, wants.spec, like=wants.pool, verify=wants.verify is not None, resuming=True)
    return creation.wanting(original_nodes=_known_nodes(resumed.run, wants))


def replan_autoscaling(session: CloudSession, plan: PoolPlan, resumed: ResumedRun) -> PoolPlan:
    """Plan the same limits again."""
    bounds = plan.wants.autoscaling
    if not bounds:
        raise InputError(f"run {resumed.run.name} cannot be resumed: its journal lacks the limits")
    # A cloud without an autoscaler also has ``on=False``, but the run did not request that.
    off = not bounds.on and "autoscaler" in session.cloud.offers
    return pools.autoscale(session, plan.wants.pool, low=bounds.min, high=bounds.max, off=off)


def replan_deletion(session: CloudSession, plan: PoolPlan, _resumed: ResumedRun) -> PoolPlan:
    """Plan the deletion again, unless the cloud has begun or finished it."""
    pool = session.cloud.pool(plan.wants.pool)
    if pool is not None and pool.state != "deleting":
        return pools.delete(session, pool.id, plan.drain or Drain())
    steps = pool_recipe.await_deletion(plan) if pool else ()
    units = tuple(host for host in plan.hosts if host.what == "pool")
    rest = {"hosts": units, "steps": steps, "identities": {}, "pods": (), "warnings": (), "without_api": False}
    return plan.model_copy(update=rest)


def _high_targets(
    session: CloudSession, first: Wants, rest: Wants, changed_later: Collection[str]
) -> Iterator[Finding]:
    """Yield each pool whose target is above the size that was to remain; a killed run may not have lowered it."""
    for pool in session.cloud.pools():
        leaving = sum(machine.pool == pool.id and machine.lowers_size for machine in rest.machines.values())
        remaining = first.sizes.get(pool.id, pool.target) + leaving
        if pool.target > remaining:
            # A rollback has kept these machines.
            taken_over = {machine.instance for name, machine in first.machines.items() if name in changed_later}
            remaining += sum(each.id in taken_over for each in not_leaving(session.cloud.instances(pool)))
        if pool.target <= remaining:
            continue
        message = f"pool {pool.name} has a target of {pool.target} nodes, {remaining} were to remain"
        if first.autoscaler == "keep" or pool.name in changed_later:
            yield Finding.note("pool-resized-since", message)
        else:
            fix = f"remove the newest: scaler scale --pool {pool.name} --to {remaining - leaving}"
            yield Finding.unmet("size-not-lowered", f"{message}: the cloud replaces the removed nodes", fix=fix)


def _known_nodes(run: Run, first: Wants) -> dict[str, str] | None:
    """Return the Nodes not to report as added: those from before the change, and those that ``run`` has reported."""
    recorded = [fact.there for fact in facts_of_type(NodesReported, run.facts)]
    # A run that was killed or stopped wrote its Nodes only to the journal, and did not report them.
    return recorded[-1] if recorded and run.status in {"done", "failed"} else first.original_nodes


def _operations(run: Run, change: Change) -> list[Operation]:
    """Return the operations for ``change`` in the journal of the run, oldest first."""
    operations = [fact.operation for fact in facts_of_type(OperationStarted, run.facts)]
    return [operation for operation in operations if operation.change == change]
