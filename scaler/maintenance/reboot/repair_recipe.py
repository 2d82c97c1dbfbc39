"""Repair a worker that is not Ready: reboot it, or fence it before its replacement."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.drain import recipe as drain_recipe
from scaler.maintenance.reboot.steps.hosts import FENCE_HOSTS, REQUEST_REBOOT, WAIT_FOR_BOOT
from scaler.model.plans.recipe import together
from scaler.nodes.join.steps.smoke_tests import RUN_SMOKE_TESTS

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.plans.plan import StepSpec


def repair_steps(name: str, *, fence: bool) -> tuple[StepSpec, ...]:
    """Return the steps that reboot a worker that is not Ready, or that ``fence`` it before its replacement."""
    if fence:
        return together([name], FENCE_HOSTS)
    reboot = together([name], REQUEST_REBOOT, WAIT_FOR_BOOT)
    return (*drain_recipe.take_out([name], drains=False), *reboot, *return_steps([name]))


def return_steps(names: Sequence[str]) -> tuple[StepSpec, ...]:
    """Return the steps that test repaired nodes, and put them back into service."""
    return (*together(names, RUN_SMOKE_TESTS), *drain_recipe.put_back(names))
