"""Remove the leaving master from the load balancer backends while it still answers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.steps.load_balancers import describe_update, reachable
from scaler.steps.update_load_balancers import set_backends

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext


class BalancersWithout:
    """Ensure that each load balancer's backends are exactly the masters that stay, and the API answers through it."""

    title = "Remove the host from load balancers"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        return describe_update(plan, settings, "the masters that stay are up, the API answers through it")

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Update each load balancer; if one fails, restore the backends of those that were already updated."""
        away = {host.name for host in hosts}
        staying = [master for master in context.masters if master.name not in away]
        set_backends(context, reachable(context, away), staying, context.masters)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Add the host to the backends again, unless it is permanently lost."""
        if host.name in context.plan.dead:
            return
        masters = [*(master for master in context.masters if master.name != host.name), host]
        set_backends(context, reachable(context, {host.name}), masters, [])


STEP = BalancersWithout()
