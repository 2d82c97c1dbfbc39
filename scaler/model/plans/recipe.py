"""Build the plan of each change: one module for each change, which lists its steps in order."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.plans.plan import StepSpec
lazy from scaler.model.plans.step import Step

if TYPE_CHECKING:
    from collections.abc import Iterable


def only_if(condition: object, *steps: Step) -> tuple[Step, ...]:
    """Return ``steps`` if ``condition`` is true, else none."""
    return steps if condition else ()


def together(names: Iterable[str], *steps: Step) -> tuple[StepSpec, ...]:
    """Return a StepSpec for each of ``steps``, which runs on all the hosts ``names`` at once.

    Without hosts, the result is empty.
    """
    hosts = tuple(names)
    if not hosts:
        return ()
    return tuple(StepSpec(step=step.name, hosts=hosts) for step in steps)
