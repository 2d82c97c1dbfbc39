"""Add steps to a finished plan: hooks, the suspension of zone rebalancing, and the restart of a round."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud.steps.drains import AFTER_DRAIN, AFTER_REMOVE, BEFORE_DRAIN
from scaler.cloud.steps.grow_pool import GROW_POOL
from scaler.cloud.steps.pools import DELETE_POOL
from scaler.cloud.steps.remove_instances import REMOVE_INSTANCES
from scaler.cloud.steps.suspend_rebalancing import SUSPEND_REBALANCING
from scaler.drain.steps.cordon import CORDON_NODES
from scaler.drain.traffic.traffic import STOP_TRAFFIC
from scaler.model.plans.plan import StepSpec
from scaler.model.plans.recipe import only_if, together
from scaler.model.plans.step import DrainStep
lazy from scaler.model.plans.step import Step

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.hooks import Hook, HookAction
    from scaler.model.plans.pool_plan import PoolPlan


def suspend_rebalancing(plan: PoolPlan) -> PoolPlan:
    """Return ``plan``, which terminates machines, with the suspension of zone rebalancing before its first cordon."""
    removes_nodes = [spec.matches(CORDON_NODES) or spec.matches(REMOVE_INSTANCES) for spec in plan.steps]
    at = removes_nodes.index(True)
    suspend = together(plan.hosts_of(REMOVE_INSTANCES), SUSPEND_REBALANCING)
    return plan.model_copy(update={"steps": (*plan.steps[:at], *suspend, *plan.steps[at:])})


def with_hooks(plan: PoolPlan, hooks: Sequence[Hook]) -> PoolPlan:
    """Return ``plan`` with the steps that run ``hooks`` around each drain, and after a drained node is removed."""
    drained = set(plan.hosts_of(DrainStep))

    def hook_step(step: Step, action: HookAction, beside: StepSpec) -> list[StepSpec]:
        nodes = tuple(name for name in beside.hosts if name in drained)
        hook_names = tuple(hook.name for hook in hooks if action in hook.at)
        records_nodes_for_later_hooks = action == "before-drain" and bool(hooks)
        is_needed = hook_names or records_nodes_for_later_hooks
        return [StepSpec(step=step.name, hosts=nodes, hooks=hook_names)] if nodes and is_needed else []

    steps: list[StepSpec] = []
    for spec in plan.steps:
        if spec.matches(STOP_TRAFFIC):
            steps += hook_step(BEFORE_DRAIN, "before-drain", spec)
        steps.append(spec)
        if spec.matches(DrainStep):
            steps += hook_step(AFTER_DRAIN, "after-drain", spec)
        if spec.matches(REMOVE_INSTANCES, DELETE_POOL):
            steps += hook_step(AFTER_REMOVE, "after-remove", spec)
    return plan.model_copy(update={"steps": tuple(steps)})


def restart_round(done: Sequence[StepSpec], nodes: Sequence[str], pools: Sequence[str]) -> tuple[StepSpec, ...]:
    """Return the first steps of a run that continues a replacement at the round of ``nodes``, after ``done``."""
    # Each run resumes the rebalancing of zones at its end.
    suspended = any(spec.matches(SUSPEND_REBALANCING) for spec in done)
    return (*together((*nodes, *pools), GROW_POOL), *together(nodes, *only_if(suspended, SUSPEND_REBALANCING)))
