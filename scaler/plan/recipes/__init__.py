"""Build the plan of each change: one module for each change, which lists its steps in order."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.plan.plan import StepSpec

if TYPE_CHECKING:
    from collections.abc import Sequence


def only_if(condition: object, *steps: str) -> tuple[str, ...]:
    """Return ``steps`` if ``condition`` is true, else none."""
    return steps if condition else ()


def together(names: Sequence[str], *steps: str) -> tuple[StepSpec, ...]:
    """Return ``steps``, each for all the hosts called ``names`` at once; none if there are no hosts."""
    if not names:
        return ()
    return tuple(StepSpec(step=step, hosts=tuple(names)) for step in steps)


def member_by_member(names: Sequence[str], *steps: str) -> tuple[StepSpec, ...]:
    """Return ``steps`` that change etcd's members, for one host after the other.

    Between two changes etcd has to be stable, and a snapshot is taken; the recipe does both before the first.
    """
    specs: list[StepSpec] = []
    for index, name in enumerate(names):
        if index > 0:
            specs += together([name], "etcd_steady", "etcd_snapshot")
        specs += together([name], *steps)
    return tuple(specs)
