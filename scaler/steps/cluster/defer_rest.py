"""End a removal that started without the API; its remaining steps wait until the API answers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.steps.base import Irreversible

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext


class RestLeft(Irreversible):
    """End the run as incomplete, because only etcd has removed the host so far."""

    title = "Defer remaining steps until the API is reachable"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan, settings
        return ["end here, unfinished: all else that knows it is changed by the same command once the API answers"]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Return for each host what is done and what is not."""
        del context
        why = "its member is out of etcd; all else that knows it stays as it is until the API answers"
        return {host.name: why for host in hosts}


DEFER_REST = RestLeft()
