"""Undo a step that all new masters share only when the last of them is rolled back."""

from scaler.model.run_state import RunState
lazy from scaler.engine.host_context import StepContext
lazy from scaler.model.inventory import Host
lazy from scaler.model.plans.step import Step

_UNDONE = RunState[set[tuple[str, str]]](lambda _: set())


def is_last(context: StepContext, step: Step, host: Host) -> bool:
    """Record that ``host`` no longer needs ``step``, and return whether no other host does."""
    undone = context[_UNDONE]
    undone.add((step.name, host.name))
    sharing = context.plan.hosts_of(step) or context.earlier
    return all((step.name, name) in undone for name in sharing)
