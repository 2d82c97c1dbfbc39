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
    """Return a StepSpec for each of ``steps``, which runs on all the hosts ``names`` at once.

    Without hosts, the result is empty.
    """
    if not names:
        return ()
    return tuple(StepSpec(step=step, hosts=tuple(names)) for step in steps)


def member_by_member(names: Sequence[str], *steps: str) -> tuple[StepSpec, ...]:
    """Return all ``steps`` for the first host, then for the next host, and so on; they change etcd's members.

    Between two hosts, the plan waits until etcd is stable and takes a snapshot. The caller plans that wait and that
    snapshot for the first host.
    """
    specs: list[StepSpec] = []
    for index, name in enumerate(names):
        if index > 0:
            specs += together([name], "etcd_steady", "etcd_snapshot")
        specs += together([name], *steps)
    return tuple(specs)
