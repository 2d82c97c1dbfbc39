"""Format the plan and the outcome of the replacement of a pool, or of one of its nodes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud.steps.pools import DELETE_POOL
from scaler.errors import StepError
from scaler.model.plans import known_steps
lazy from scaler.cloud.steps.remove_instances import REMOVE_INSTANCES

if TYPE_CHECKING:
    from scaler.engine.run import Outcome
    from scaler.errors import ScalerError
    from scaler.model.plans.plan import AnyPlan
    from scaler.model.plans.pool_plan import PoolPlan, Replacement


def result(plan: PoolPlan, replacement: Replacement, arrow: str) -> str:
    """Return what the cluster has before and after the replacement, or after its rollback."""
    pool, new = f"pool {replacement.pool.name}", replacement.new
    if new is None:
        change = "stays" if plan.rolls_back else f"{arrow} a new node"
        return f"{replacement.node} {change}, {pool} keeps {_nodes(replacement.size)}"
    if plan.rolls_back:
        return f"{pool} has {_nodes(replacement.size)} again, pool {new.name} is deleted"
    own = ", ".join(filter(None, (_nodes(new.size), new.differences)))
    return f"{pool} ({_nodes(replacement.size)}) {arrow} pool {new.name} ({own})"


def rollback(plan: AnyPlan, replacement: Replacement) -> str:
    """Return until when the plan can be rolled back."""
    if plan.rolls_back:
        return "After a failure, run the same command again."
    last = f"pool {replacement.pool.name} is deleted" if replacement.new else f"{replacement.node} is terminated"
    return f"Rollback: not automatic, use runs rollback; none once {last}"


def removed(plan: PoolPlan, outcome: Outcome) -> list[str]:
    """Return the nodes that the run has removed, also if it failed later."""
    return [name for name in plan.wants.machines if name not in outcome.failed and name not in outcome.waiting]


def error(plan: PoolPlan, outcome: Outcome) -> ScalerError | None:
    """Return the error that stopped the run, with how far it got and how to continue."""
    if not outcome.failed:
        return None
    reasons = "\n".join(f"{name}: {why}" for name, why in outcome.failed.items())
    failure = next(iter(outcome.causes.values()), None) or StepError(reasons)
    if nodes := plan.wants.machines:
        failure.message += f"\nstopped after {len(removed(plan, outcome))} of {_nodes(len(nodes))}"
    autoscale = plan.wants.replacement.autoscale_command if plan.wants.replacement else ""
    begun = {known_steps.find(step) for step in outcome.seconds}
    # Only the deletion of the old pool follows the step that restores the limits.
    if autoscale and DELETE_POOL not in begun:
        failure.message += "\nautoscaling may be off until this is finished or rolled back"
        failure.message += f"; if you do neither: {autoscale}"
    last = DELETE_POOL if plan.wants.replacement and plan.wants.replacement.new else REMOVE_INSTANCES
    moves = plan.next_commands(outcome.run, undoable=last not in begun)
    # The hints of the steps for scale lead away from the replacement.
    own = "" if "scaler runs resume" in failure.hint else failure.hint
    failure.hint = "; ".join(filter(None, (own, f"to continue: {moves}")))
    return failure


def _nodes(count: int) -> str:
    return f"{count} node{'s' * (count != 1)}"
