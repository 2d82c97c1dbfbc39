"""Keep the routes of masters that are no Nodes right while workers come and go."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.clients.ssh import on_each
from scaler.engine.host_context import failures_on
from scaler.errors import ScalerError
from scaler.install.reference import master_routes
from scaler.install.reference.routes import into, routes_in, to_nodes, without_gateways
from scaler.model.entry_lines import is_pod_cidr
from scaler.model.findings import Finding, FindingKind
from scaler.model.plans.plan import NodeEntries
from scaler.model.plans.step import NoUndo, Tag

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures


def add(context: StepContext, master: Host, pod_cidrs: Mapping[str, str]) -> None:
    """Give ``master`` the routes to ``pod_cidrs``, which are by the address of their node."""
    settings = context.cluster.settings
    routing = master_routes.read(context.ssh, master, settings)
    routes = into({cidr: (address,) for address, cidr in pod_cidrs.items() if cidr}, routing.networks)
    # A returning node may get another pod CIDR.
    earlier = to_nodes(routes_in(routing.unit), settings.pod_cidr, [address for (address,) in routes.values()])
    master_routes.change(context.ssh, master, routing, dict.fromkeys(earlier, ()) | routes)
    for cidr, (address,) in routes.items():
        # A master without any such route relies on its router.
        if routing.routes and not routing.is_neighbor(address):
            message = f"it gets no route to {cidr}: {address} is in none of its subnets"
            fix = f"route {cidr} to {address} in your network"
            context.warn(Finding.unmet("routes-not-updated", message, fix=fix, subject=master.name))


def remove(context: StepContext, addresses: Collection[str], *, keep_pods: bool = False) -> Failures:
    """Change the masters' routes via ``addresses``; with ``keep_pods``, the routes to these nodes' pods stay.

    Return the masters on which that failed, unless the others show that there is no such route.
    """
    settings, names = context.cluster.settings, (context.plan.entries or NodeEntries()).without_node
    masters = context.plan.reachable(master for master in context.cluster.masters if master.name in names)
    others = _staying_addresses(context) if masters else []

    def update(master: Host) -> bool:
        routing = master_routes.read(context.ssh, master, settings)
        routes = routing.routes
        changes = without_gateways(routes, addresses, settings.pod_cidr, list(filter(routing.is_neighbor, others)))
        wide = {each: via for each, via in changes.items() if not is_pod_cidr(each, settings.pod_cidr)}
        if keep_pods:
            changes = {each: via for each, via in wide.items() if via}
        elif lost := ", ".join(each for each, via in wide.items() if not via):
            message = f"its route to {lost} is deleted: no Ready node in its subnets can be the gateway"
            fix = "add that route again via the next worker"
            # Without other nodes, there is no pod to reach.
            kind = FindingKind.unmet if others else FindingKind.action
            context.warn(Finding(kind, "routes-not-updated", message, fix, master.name))
        if changes:
            context.changed_hosts.add(master.name)
            master_routes.change(context.ssh, master, routing, changes)
        return bool(routes)

    results = on_each(masters, update)
    answers = [has_routes for has_routes in results.values() if isinstance(has_routes, bool)]
    if answers and not any(answers):
        return {}
    return {name: error.message for name, error in results.items() if isinstance(error, ScalerError)}


def not_updated(master: str, why: str) -> Finding:
    """Return how to repair the routes of a ``master`` that could not be changed."""
    fix = f"as soon as it runs again: scaler add-master {master}"
    return Finding.action("routes-not-updated", f"its routes are not updated: {why}", fix=fix)


def _staying_addresses(context: StepContext) -> list[str]:
    """Return the addresses of the Ready nodes that stay; those in service come first."""
    leaving = {host.name for host in context.plan.leaving}
    nodes = [node for node in kube.inspect(context.kube).nodes if node.ready and node.name not in leaving]
    nodes.sort(key=lambda node: node.spec.unschedulable)
    return [address for node in nodes for address in (node.internal_ip, node.internal_ip6) if address]


class MoveRoutes(NoUndo):
    """Ensure that API servers reach Services and other nodes' pods without the nodes that leave."""

    name = "routes_moved"
    title = "Move the masters' routes to another node"
    phase = "Drain"
    words = "move the masters' routes"
    tags = (Tag.ACTS_ELSEWHERE,)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        masters = ", ".join((plan.entries or NodeEntries()).without_node)
        return [f"If the node is the gateway to Services or to the whole pod network on {masters}, use a Ready node."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Change all masters in parallel; the removal of the routes reports a master that fails."""
        addresses6 = (context.plan.entries or NodeEntries()).addresses6
        addresses = {address for host in hosts for address in (host.address, addresses6.get(host.name, ""))}
        remove(context, addresses, keep_pods=True)
        return {}


MOVE_ROUTES = MoveRoutes()


class RepairRoutes(NoUndo):
    """Ensure that a master that has missed a change of the nodes has the routes of the others."""

    name = "routes_repaired"
    title = "Repair the routes to pods and Services"
    phase = "Finish"
    words = "repair the routes"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        changes = (plan.entries or NodeEntries()).master_routes
        return [f"On {name}: {master_routes.describe(routes)}." for name, routes in changes.items()]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Change all hosts in parallel."""
        changes = (context.plan.entries or NodeEntries()).master_routes

        def repair(host: Host) -> None:
            routing = master_routes.read(context.ssh, host, context.cluster.settings)
            master_routes.change(context.ssh, host, routing, changes[host.name])

        return failures_on(hosts, repair)


REPAIR_ROUTES = RepairRoutes()
