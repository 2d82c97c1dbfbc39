"""Join nodes to the CNI, and delete its objects for removed nodes."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.timeouts import limit_text, scaled
from scaler.engine.host_context import hosts_except
from scaler.errors import ScalerError
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo, Step
from scaler.network import cni
from scaler.network.cni import CniClients, Lacking

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures


def _clients(context: StepContext) -> CniClients:
    """Return the clients that a CNI driver may use in this run."""
    return CniClients(context.cluster, context.kube, context.ssh, context.etcd)


def pod_networks(context: StepContext) -> list[str]:
    """Return the networks of the pods: ``pod_cidr``, and those in the CNI's own objects."""
    settings = context.cluster.settings
    networks = set(settings.pod_networks)
    # A host is also reset while the API is unreachable.
    with suppress(ScalerError):
        driver = cni.driver_for(settings.cni)
        networks.update(driver.read(_clients(context)).cidrs)
    return sorted(networks)


READY_SECONDS = 60.0
# How long to wait if only another node is at fault: as long as BGP sessions need to be established.
OTHERS_SECONDS = 20.0


class JoinNetwork(Step):
    """Ensure that the CNI's objects for the nodes exist, and that the CNI runs on each node."""

    name = "network_joined"
    title = "Join the CNI"
    phase = "Join the node"
    words = "join the CNI"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [f"Register the node with the CNI ({settings.cni}), and wait until the node's pod network is ready."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Create missing objects, then wait until the CNI is ready on every node."""
        driver = cni.driver_for(context.cluster.settings.cni)
        clients = _clients(context)
        failures = driver.join(clients, hosts)
        problems = _wait_for_network(context, clients, hosts_except(hosts, failures))
        for name, problem in problems.items():
            if problem.fatal:
                failures[name] = f"timed out after {limit_text(READY_SECONDS)}: {problem.why}"
            else:
                context.warn(Finding.action("cni-peer-fault", problem.why, fix="see: scaler status", subject=name))
        return failures

    def undo(self, context: StepContext, host: Host) -> None:
        """Delete the objects that were created for the host; what is stored on its Node is deleted with the Node."""
        if not context.was_member(host):
            cni.driver_for(context.cluster.settings.cni).unjoin(_clients(context), host)


def _wait_for_network(context: StepContext, clients: CniClients, hosts: Sequence[Host]) -> Mapping[str, Lacking]:
    """Wait until the CNI is ready on ``hosts``; return the problems that remain, by host."""
    driver = cni.driver_for(context.cluster.settings.cni)
    started = context.clock.monotonic()
    problems: Mapping[str, Lacking] = {}

    def must_wait() -> bool:
        """Read the problems again; one that is not fatal is awaited only for OTHERS_SECONDS."""
        nonlocal problems
        problems = driver.lacking(clients, hosts)
        if any(problem.fatal for problem in problems.values()):
            return True
        waited = context.clock.monotonic() - started
        return bool(problems) and waited < scaled(OTHERS_SECONDS)

    wait_while(context.clock, must_wait, timeout=READY_SECONDS, every=0.5)
    return problems


JOIN_NETWORK = JoinNetwork()


class LeaveNetwork(NoUndo):
    """Ensure that the CNI has no objects for the nodes; report those that stay."""

    name = "network_left"
    title = "Remove nodes from the CNI"
    phase = "Remove"
    words = "leave the CNI"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [f"Delete the objects of {settings.cni} for the node: its peers, and the addresses that it held."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Delete the objects; those that cannot be deleted safely stay, and are reported at the end."""
        left = cni.driver_for(context.cluster.settings.cni).leave(_clients(context), hosts)
        for name, finding in left.items():
            context.postpone(name, finding)
        return {}


LEAVE_NETWORK = LeaveNetwork()
