"""Undo the steps of a run on one host, after a failure or in a rollback."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.model.plans import known_steps
from scaler.model.plans.step import NoUndo

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.engine.context import RunContext
    from scaler.model.inventory import Subject
    from scaler.model.plans.plan import AnyPlan


def has_undo(begun: Sequence[str]) -> bool:
    """Return whether any of the ``begun`` steps has changes to undo."""
    return any(not isinstance(known_steps.find(step), NoUndo) for step in begun)


def commit_reason(plan: AnyPlan, begun: Sequence[str], completed: Sequence[str]) -> str:
    """Return why a host is not rolled back if it has completed a step which cannot be undone, else an empty string.

    If the plan removes hosts, it is enough that such a step has started.
    """
    for step in reversed(begun):
        why = known_steps.find(step).commits
        if why and step in completed:
            return why
        if why and plan.removes_from:
            return f"it may be done: {known_steps.find(step).title}; runs resume checks that and continues"
    return ""


def undo(context: RunContext, host: Subject, begun: Sequence[str], announce: Callable[[str], None]) -> tuple[str, str]:
    """Undo the ``begun`` steps on ``host``, last one first; call ``announce`` before each one that has changes to undo.

    Returns the step that could not be undone and the reason; both are empty if all steps were undone.
    """
    for step in reversed(begun):
        if not isinstance(known_steps.find(step), NoUndo):
            announce(step)
        try:
            known_steps.find(step).undo(context, host)
        except ScalerError as e:
            return step, e.message
    return "", ""
