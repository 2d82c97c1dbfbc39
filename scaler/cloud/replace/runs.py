"""Start, continue and roll back replacements.

The size and the limits that a pool had before are only in the journal, so the same command continues its earlier run.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud.recipes import extra_steps
from scaler.cloud.replace import one_node, whole_pool
from scaler.cloud.replace.recipe import ReplaceOptions, ReplaceRequest
from scaler.cloud.steps.replacement import parts_of
from scaler.engine import history
from scaler.errors import GuardError, InputError
from scaler.model.drain import Drain
from scaler.model.plans.pool_plan import PoolPlan

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from scaler.cloud.session import CloudSession
    from scaler.engine.run_summary import Run
    from scaler.model.plans.pool_plan import Replacement
    from scaler.model.pools import PoolSpec


def replace_pool(session: CloudSession, ref: str, new: PoolSpec, size: int | None, options: ReplaceOptions) -> PoolPlan:
    """Return the plan that replaces the pool ``ref`` by the ``new`` one; change nothing."""
    all_runs = session.all_runs()

    def is_this_replacement(other: Replacement) -> bool:
        return other.new is not None and other.new.name == new.name and ref in {other.pool.id, other.pool.name}

    run = _unfinished_run(all_runs, is_this_replacement)
    replacement = _replacement_of(run)
    if run and replacement and replacement.new and new.name in {pool.name for pool in session.cloud.pools()}:
        _must_be_as_created(run, replacement.new, new, size)
        surge = options.surge or replacement.surge
    else:
        old = session.find(ref)
        _must_be_free(all_runs, old.id, run)
        replacement = whole_pool.begin(session, old, new, size)
        surge = options.surge or len(old.zones) or 1
    replacement = replacement.model_copy(update={"surge": surge, "max_unavailable": options.max_unavailable})
    return _plan(session, replacement, options, all_runs).model_copy(update={"resumes": run.name if run else ""})


def _must_be_as_created(run: Run, created: PoolSpec, requested: PoolSpec, size: int | None) -> None:
    """Refuse to continue ``run`` with other settings than those of the pool that it has ``created``."""
    if requested.differences != created.differences or size not in {None, created.size}:
        settings = ", ".join(filter(None, (created.differences, f"{created.size} nodes")))
        raise InputError(f"run {run.name} has created pool {created.name} for {settings}", hint=_next_commands(run))


def replace_node(session: CloudSession, name: str, options: ReplaceOptions) -> PoolPlan:
    """Return the plan that replaces the node ``name`` by a new machine of its pool; change nothing."""
    all_runs = session.all_runs()
    run = _unfinished_run(all_runs, lambda each: each.node == name)
    replacement = _replacement_of(run)
    if run is None or replacement is None or replacement.pool.name in history.changed_later(run, all_runs):
        replacement = one_node.begin(session, name)
        _must_be_free(all_runs, replacement.pool.id, run)
    return _plan(session, replacement, options, all_runs).model_copy(update={"resumes": run.name if run else ""})


def plan_rest(session: CloudSession, run: Run, plan: PoolPlan, all_runs: Sequence[Run]) -> PoolPlan:
    """Return the plan for what ``run`` has left of the replacement in its ``plan``."""
    replacement = parts_of(plan).replacement
    _must_be_last(run, replacement, all_runs)
    options = ReplaceOptions(plan.drain or Drain(), verify=bool(plan.wants.verify), autoscaler=plan.wants.autoscaler)
    return _plan(session, replacement, options, all_runs)


def plan_rollback(session: CloudSession, run: Run, all_runs: Sequence[Run]) -> PoolPlan:
    """Return the plan that moves the pods back, and removes what the replacement of ``run`` has added."""
    plan = run.must_be_understood()
    replacement = _replacement_of(run)
    if plan.rolls_back:
        raise InputError(f"run {run.name} is a rollback", hint=history.History(all_runs).next_step(run))
    if replacement is None or not plan.kind.rollback_by:
        raise InputError(
            f"run {run.name} ({run.change}) cannot be rolled back: on a managed cluster, "
            "only a replacement or a removal can",
            hint=f"scale the pool to the size before it, which is in its plan: scaler runs show {run.name}",
        )
    if run.status == "done":
        raise GuardError(f"run {run.name} is done: the replacement of {replacement.display_name} cannot be rolled back")
    _must_be_last(run, replacement, all_runs)
    # A rollback has no option for a Cluster Autoscaler, so its plan only warns of one.
    options = ReplaceOptions(plan.drain or Drain(), autoscaler="" if "autoscaler" in session.cloud.offers else "keep")
    return _plan(session, replacement, options, all_runs, rolls_back=run.name)


def _must_be_last(run: Run, replacement: Replacement, all_runs: Sequence[Run]) -> None:
    """Refuse a run that a later one has continued or rolled back.

    The replacement of a node is also over if its pool was changed since: the new machines may not be its own.
    """
    later = [each.name for each in all_runs if _takes_over(each, run)]
    changed_by = history.changed_later(run, all_runs).get(replacement.pool.name)
    if replacement.node and changed_by:
        later.append(changed_by)
    if later:
        raise InputError(f"run {run.name} was taken over by {later[0]}", hint=f"see scaler runs show {later[0]}")


def _takes_over(later: Run, run: Run) -> bool:
    """Return whether ``later`` has continued ``run``, or has rolled it back completely."""
    if later.plan is None:
        return False
    return later.plan.resumes == run.name or (later.plan.rolls_back == run.name and later.status == "done")


def _plan(
    session: CloudSession,
    replacement: Replacement,
    options: ReplaceOptions,
    all_runs: Sequence[Run],
    rolls_back: str = "",
) -> PoolPlan:
    earlier = {run.name for run in _runs_that_replace(all_runs, replacement.is_same)}
    request = ReplaceRequest(replacement, options, earlier, rolls_back)
    plan = whole_pool.plan(session, request, replacement.new) if replacement.new else one_node.plan(session, request)
    return extra_steps.with_hooks(plan, session.cluster.settings.hooks)


def _replacement_of(run: Run | None) -> Replacement | None:
    return run.plan.wants.replacement if run and isinstance(run.plan, PoolPlan) else None


def _runs_that_replace(runs: Iterable[Run], matches: Callable[[Replacement], bool]) -> Iterator[Run]:
    for run in runs:
        replacement = _replacement_of(run)
        if replacement and matches(replacement):
            yield run


def _unfinished_run(all_runs: Sequence[Run], matches: Callable[[Replacement], bool]) -> Run | None:
    """Return the last run of a replacement that ``matches``, unless it was finished or rolled back."""
    for run in _runs_that_replace(reversed(all_runs), matches):
        if run.status == "done":
            return None
        if not run.is_rollback:
            return run
    return None


def _must_be_free(all_runs: Sequence[Run], pool_id: str, own: Run | None) -> None:
    """Refuse a second replacement in a pool: it would restore the limits that the first one has lifted."""
    for run in history.unfinished(all_runs):
        other = _replacement_of(run)
        if other and other.pool.id == pool_id and run is not own:
            raise GuardError(f"the replacement of {other.display_name} is unfinished", hint=_next_commands(run))


def _next_commands(run: Run) -> str:
    return run.must_be_understood().next_commands(run.name)
