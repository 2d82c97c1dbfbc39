"""Join nodes to the CNI, and delete its objects for removed nodes."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from scaler.drivers import cni
from scaler.drivers.cni import CniClients, Lacking
from scaler.errors import ScalerError, UnreachableError
from scaler.gateways.clock import retry, wait_while
from scaler.gateways.timeouts import limit_text, scaled
from scaler.steps.base import NoUndo

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext


def _clients(context: StepContext) -> CniClients:
    """Return the clients that a CNI driver may use in this run."""
    return CniClients(context.cluster, context.kube, context.ssh, context.etcd)


def pod_networks(context: StepContext) -> list[str]:
    """Return the networks of the pods: ``pod_cidr``, and those in the CNI's own objects."""
    settings = context.cluster.settings
    found = set(settings.pod_networks)
    # A host is also reset while the API is unreachable.
    with suppress(ScalerError):
        found.update(cni.driver_for(settings.cni).read(_clients(context)).cidrs)
    return sorted(found)


READY_SECONDS = 60.0
# How long to wait if only another node is at fault: as long as BGP sessions need to be established.
OTHERS_SECONDS = 20.0


class JoinNetwork:
    """Ensure that the CNI's objects for the nodes exist, and that the CNI runs on each node."""

    title = "Join the CNI"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [f"Register the node with the CNI ({settings.cni}), and wait until the node's pod network is ready."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Create missing objects, then wait until the CNI is ready on every node."""
        clock, driver, clients = context.clock, cni.driver_for(context.cluster.settings.cni), _clients(context)
        # The API may be unreachable for a moment, for example because the VIP moves.
        join = partial(driver.join, clients, hosts)
        failures = retry(clock, join, when=lambda e: isinstance(e, UnreachableError), seconds=OTHERS_SECONDS)
        waiting = [host for host in hosts if host.name not in failures]
        started = clock.monotonic()
        lacking: dict[str, Lacking] = {}

        def must_wait() -> bool:
            lacking.clear()
            try:
                lacking.update(driver.lacking(clients, waiting))
            except UnreachableError as e:
                lacking.update({host.name: Lacking(e.message) for host in waiting})
            return any(each.fatal or clock.monotonic() - started < scaled(OTHERS_SECONDS) for each in lacking.values())

        wait_while(clock, must_wait, timeout=READY_SECONDS, every=0.5)
        for name, each in lacking.items():
            if each.fatal:
                failures[name] = f"timed out after {limit_text(READY_SECONDS)}: {each.why}"
            else:
                context.say(f"{name}: {each.why}")
        return failures

    def undo(self, context: StepContext, host: Host) -> None:
        """Delete the objects that were created for the host; what is stored on its Node is deleted with the Node."""
        if not context.was_member(host):
            cni.driver_for(context.cluster.settings.cni).unjoin(_clients(context), host)


JOIN_NETWORK = JoinNetwork()


class LeaveNetwork(NoUndo):
    """Ensure that the CNI has no objects for the nodes; report those that stay."""

    title = "Remove nodes from the CNI"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [f"Delete the objects of {settings.cni} for the node: its peers, and the addresses that it held."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Delete the objects; those that cannot be deleted safely stay, and are reported at the end."""
        left = cni.driver_for(context.cluster.settings.cni).leave(_clients(context), hosts)
        for name, why in left.items():
            context.postpone(name, why)
        return {}


LEAVE_NETWORK = LeaveNetwork()
