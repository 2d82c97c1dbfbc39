"""Plan the rollback of a run on a managed cluster: that of a replacement, or of an unfinished removal."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud import rebalancing
from scaler.cloud.recipes import removal
from scaler.cloud.replace import runs as replacements
from scaler.engine import history
from scaler.errors import InputError
from scaler.model.plans.pool_plan import PoolPlan

if TYPE_CHECKING:
    from scaler.cloud.session import CloudSession


def prepare(session: CloudSession, name: str) -> PoolPlan:
    """Return the plan that rolls back the run called ``name``; change nothing."""
    all_runs = session.all_runs()
    run = history.find(all_runs, name)
    plan = run.must_be_understood()
    if not isinstance(plan, PoolPlan) or plan.wants.replacement or not plan.kind.rollback_by:
        return replacements.plan_rollback(session, run, all_runs)
    known = history.History(all_runs)
    undoable = known.undoable_hosts(run)
    if not undoable:
        raise InputError(
            f"run {run.name} ({run.change}) cannot be rolled back: none of its nodes waits for its termination",
            hint=known.next_step(run) or f"scale the pool to the size before it: scaler runs show {run.name}",
        )
    terminating = known.incomplete_hosts(run) - undoable
    return rebalancing.with_warning(session, removal.keep_nodes(plan, run.name, undoable, terminating))
