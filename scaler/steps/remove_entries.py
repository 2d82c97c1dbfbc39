"""Delete the routes to the pods of nodes, and the names that scaler added for them to /etc/hosts."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, Literal

from scaler.plan.from_model import Entries
from scaler.steps.base import Irreversible, played

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

PLAYBOOK = "node_entries.yml"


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


def removed(context: StepContext, hosts: Sequence[Host]) -> Failures:
    """Delete the entries of ``hosts`` everywhere; return the hosts on which that failed."""
    plan, entries = context.plan, context.plan.entries or Entries()
    blocks = {host.name: "" for host in hosts}
    names = dict.fromkeys((*entries.names_on, *(host.name for host in plan.reachable(hosts))), blocks)
    # The other hosts of the plan are nodes too, already or still.
    others = [host.name for host in plan.reachable(plan.hosts) if entries.file and host.name not in blocks]
    routes = {name: [route_to(context, host) for host in hosts] for name in (*entries.routes_on, *others)}
    return written(context, "absent", names, routes)


def route_to(context: StepContext, host: Host) -> dict[str, Any]:
    """Return how to find the route to the pods of ``host`` in its file, and how to delete it in the kernel."""
    pods = context.cluster.settings.pod_cidr
    octets = "".join(rf"{octet}\." for octet in pods.split(".")[: int(pods.partition("/")[2]) // 8])
    return {
        "file": (context.plan.entries or Entries()).file,
        "regexp": rf"^[^#]*\bip route (add|replace) {octets}\S+ via {re.escape(host.address)}\b",
        "command": ["ip", "route", "flush", "root", pods, "via", host.address],
    }


def written(
    context: StepContext,
    state: Literal["present", "absent"],
    names: Mapping[str, Mapping[str, str]],
    routes: Mapping[str, Sequence[Mapping[str, Any]]],
) -> Failures:
    """Run the playbook on the hosts in ``names``, with blocks of /etc/hosts by node, and on those in ``routes``."""
    known = context.cluster.hosts() | {host.name: host for host in context.plan.hosts}
    variables = {
        name: {"scaler_entries": {"state": state, "names": names.get(name, {}), "routes": routes.get(name, [])}}
        for name in (*names, *routes)
        if name in known
    }
    return played(context, PLAYBOOK, "workers", [known[name] for name in variables], variables) if variables else {}


STEP = EntriesRemoved()
