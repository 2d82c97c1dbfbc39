"""Add the steps that run hooks to the steps of a recipe; an inventory without hooks gets none."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.drain.recipe import DRAIN
from scaler.drain.steps.drain_nodes import DRAIN_NODES
from scaler.drain.traffic.traffic import STOP_TRAFFIC
from scaler.model.plans.plan import StepSpec
from scaler.nodes.hooks.steps import AFTER_DRAIN, BEFORE_DRAIN, HOOK_STEPS
from scaler.nodes.write_inventory import REMOVE_FROM_INVENTORY, WRITE_INVENTORY

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.model.hooks import BeforeAction, HookAction
    from scaler.model.inventory import Cluster

DRAIN_WITH_HOOKS = (BEFORE_DRAIN, *DRAIN, AFTER_DRAIN)
_ACTION_AFTER_STEP: dict[str, HookAction] = {
    DRAIN_NODES.name: "after-drain",
    WRITE_INVENTORY.name: "after-add",
    REMOVE_FROM_INVENTORY.name: "after-remove",
}


def steps_for_action(cluster: Cluster, action: HookAction, names: Sequence[str]) -> tuple[StepSpec, ...]:
    """Return the step that runs the hooks of ``action`` for the hosts called ``names``, if there are any."""
    step = HOOK_STEPS[action]
    # Undo hooks run when this step is rolled back, so they need the step too.
    needs_step = any(_names_of_hooks(cluster, each) for each in step.actions)
    if not names or not needs_step:
        return ()
    return (StepSpec(step=step.name, hosts=tuple(names), hooks=_names_of_hooks(cluster, action)),)


def around(
    cluster: Cluster, steps: Iterable[StepSpec], first_action: BeforeAction | None = None
) -> tuple[StepSpec, ...]:
    """Return ``steps`` with the steps that run hooks inserted.

    The hooks of ``first_action`` run at the start, for all hosts. Other hooks run before and after each drain, and
    after the inventory is written.
    """
    with_hooks: list[StepSpec] = []
    host_names: list[str] = []
    for spec in steps:
        host_names += spec.hosts
        if spec.matches(STOP_TRAFFIC):
            with_hooks += steps_for_action(cluster, "before-drain", spec.hosts)
        with_hooks.append(spec)
        if spec.step in _ACTION_AFTER_STEP:
            with_hooks += steps_for_action(cluster, _ACTION_AFTER_STEP[spec.step], spec.hosts)
    distinct_names = list(dict.fromkeys(host_names))
    first_hooks = steps_for_action(cluster, first_action, distinct_names) if first_action else ()
    return (*first_hooks, *with_hooks)


def _names_of_hooks(cluster: Cluster, action: str) -> tuple[str, ...]:
    """Return the names of the hooks whose setting ``at`` lists ``action``."""
    return tuple(hook.name for hook in cluster.settings.hooks if action in hook.at)
