"""Add steps to a finished plan: hooks, the suspension of zone rebalancing, and the restart of a round."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud.recipes.common import step_for
from scaler.plan.plan import StepSpec

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.hooks import Hook, HookAction
    from scaler.plan.pool_plan import PoolPlan


def suspend_rebalancing(plan: PoolPlan) -> PoolPlan:
    """Return ``plan``, which terminates machines, with the suspension of zone rebalancing before its first cordon."""
    removes_nodes = [spec.step == "nodes_cordoned" or spec.has("terminates") for spec in plan.steps]
    at = removes_nodes.index(True)
    suspend = step_for("pool_rebalancing_suspended", plan.hosts_of("terminates"))
    return plan.model_copy(update={"steps": (*plan.steps[:at], *suspend, *plan.steps[at:])})


def with_hooks(plan: PoolPlan, hooks: Sequence[Hook]) -> PoolPlan:
    """Return ``plan`` with the steps that run ``hooks`` around each drain, and after a drained node is removed."""
    drained = set(plan.hosts_of("drains"))

    def hook_step(step: str, action: HookAction, beside: StepSpec) -> list[StepSpec]:
        nodes = tuple(name for name in beside.hosts if name in drained)
        names = tuple(hook.name for hook in hooks if action in hook.at)
        # The first step also records the nodes for the later hooks.
        is_needed = hooks if action == "before-drain" else names
        return [StepSpec(step=step, hosts=nodes, hooks=names)] if nodes and is_needed else []

    steps: list[StepSpec] = []
    for spec in plan.steps:
        if spec.step == "traffic_stopped":
            steps += hook_step("pool_hooks_before_drain", "before-drain", spec)
        steps.append(spec)
        if spec.has("drains"):
            steps += hook_step("pool_hooks_after_drain", "after-drain", spec)
        if spec.step in {"pool_instances_removed", "pool_deleted"}:
            steps += hook_step("pool_hooks_after_remove", "after-remove", spec)
    return plan.model_copy(update={"steps": tuple(steps)})


def restart_round(done: Sequence[StepSpec], nodes: Sequence[str], pools: Sequence[str]) -> tuple[StepSpec, ...]:
    """Return the first steps of a run that continues a replacement at the round of ``nodes``, after ``done``."""
    # Each run resumes the rebalancing of zones at its end.
    suspended = any(spec.step == "pool_rebalancing_suspended" for spec in done)
    return (*step_for("pool_grown", (*nodes, *pools)), *step_for("pool_rebalancing_suspended", nodes, when=suspended))
