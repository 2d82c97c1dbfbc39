"""Describe the plan of a reboot."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine.change_view import ChangeView

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.model.plans.plan import Plan


class RebootView(ChangeView):
    """The view of reboot."""

    plan: Plan

    def details(self) -> Iterator[str]:
        """Yield why the plan is empty, unless an earlier run has rebooted its hosts, or hosts are left out."""
        if self.plan.empty and not self.plan.present and not self.plan.warnings:
            yield "no host needs a reboot: nothing to do"

    def effects(self, edits: Sequence[str]) -> Iterator[str]:
        """Yield the command of --run before the changes."""
        if self.plan.reboot and self.plan.reboot.command:
            yield f"Command: {self.plan.reboot.command}"
        yield from super().effects(edits)
