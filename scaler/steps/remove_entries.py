"""Delete the routes to the pods of nodes, and the names that scaler added for them to /etc/hosts."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.plan.from_model import Entries
from scaler.steps.base import Irreversible
from scaler.steps.entries import removed

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext


class EntriesRemoved(Irreversible):
    """Ensure that no node routes a pod CIDR to a host that has left: the next node may get it."""

    title = "Remove host names and routes"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        entries = plan.entries or Entries()
        lines = [f"on {', '.join(('it', *entries.names_on))}: delete what scaler added for it to /etc/hosts"]
        if entries.routes_on:
            lines.append(f"on {', '.join(entries.routes_on)}: delete the route to its pods, also in {entries.file}")
        return lines

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Change all hosts in parallel; one that fails does not keep the nodes from leaving."""
        for name, why in removed(context, hosts).items():
            context.postpone(name, f"delete the name or route of {', '.join(h.name for h in hosts)} there: {why}")
        return {}


STEP = EntriesRemoved()
