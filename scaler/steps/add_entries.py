"""Add the names of new nodes to /etc/hosts, and routes to their pods, where the existing nodes have theirs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import StepError
from scaler.model.entry_lines import node_line
from scaler.plan.from_model import Entries
from scaler.steps.entries import removed, written

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext


class EntriesAdded:
    """Ensure that the API servers resolve the new names, and that the existing nodes reach the new pods."""

    title = "Add host names and routes"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        entries = plan.entries or Entries()
        lines = ["add its own name and the entries of the reference node to its /etc/hosts, with the present nodes"]
        if entries.names_on:
            lines.append(f"on {', '.join(entries.names_on)}: add its name to /etc/hosts")
        if entries.routes_on:
            lines.append(f"on {', '.join(entries.routes_on)}: set the route to its pods, and add it to {entries.file}")
        return lines

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Change all hosts in parallel; if an existing one fails, no new node would work."""
        entries, known = context.plan.entries or Entries(), context.cluster.hosts()
        # Masters join one after the other, so the earlier ones of this run are existing hosts by now.
        earlier = [each.name for each in context.masters if each in context.plan.hosts and each not in hosts]
        shared = dict.fromkeys([*entries.hosts, *(node_line(name, known[name].address) for name in earlier)])
        names_on, routes_on = (on and (*on, *earlier) for on in (entries.names_on, entries.routes_on))
        names = {name: {h.name: f"{h.address} {h.name}" for h in hosts} for name in names_on}
        for host in hosts:
            others = [line for line in shared if line.split()[1:2] != [host.name]]
            names[host.name] = {host.name: "\n".join([f"{host.address} {host.name}", *others])}
        routes = {host.address: context.pod_cidrs.get(host.name, "") for host in hosts}
        failures, new = written(context, names, routes_on, routes), [host.name for host in hosts]
        existing = "; ".join(f"on {name}: {why}" for name, why in failures.items() if name not in new)
        return dict.fromkeys(new, existing) if existing else failures

    def undo(self, context: StepContext, host: Host) -> None:
        """Delete the entries; another new host that has failed too needs no change."""
        failures = removed(context, [host])
        new = {each.name for each in context.plan.hosts} - {host.name}
        if left := [f"{name}: {why}" for name, why in failures.items() if name not in new]:
            raise StepError(f"the name or the route of {host.name} is left on {'; '.join(left)}")


STEP = EntriesAdded()
