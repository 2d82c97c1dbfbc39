"""Repair a worker that is not Ready: reboot it, or fence it before its replacement."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.maintenance.reboot.steps.hosts import FENCE_HOSTS, REQUEST_REBOOT, WAIT_FOR_BOOT
from scaler.plan.recipes import service, together
from scaler.steps.workers.smoke_tests import RUN_SMOKE_TESTS

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.plan.plan import StepSpec


def repair_steps(name: str, *, fence: bool) -> tuple[StepSpec, ...]:
    """Return the steps that reboot a worker that is not Ready, or that ``fence`` it before its replacement."""
    if fence:
        return together([name], FENCE_HOSTS)
    reboot = together([name], REQUEST_REBOOT, WAIT_FOR_BOOT)
    return (*service.take_out([name], drains=False), *reboot, *return_steps([name]))


def return_steps(names: Sequence[str]) -> tuple[StepSpec, ...]:
    """Return the steps that test repaired nodes, and put them back into service."""
    return (*together(names, RUN_SMOKE_TESTS), *service.put_back(names))
