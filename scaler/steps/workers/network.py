"""Join nodes to the CNI, and delete its objects for removed nodes."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.drivers import cni
from scaler.drivers.cni import Clients, Lacking
from scaler.errors import ScalerError, UnreachableError
from scaler.gateways.clock import wait_until
from scaler.steps.base import Irreversible

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.drivers.cni import Cni
    from scaler.gateways.clock import Clock
    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext


def clients(context: StepContext) -> Clients:
    """Return the clients that a CNI driver may use in this run."""
    return Clients(context.cluster, context.kube, context.ssh, context.etcd)


def pod_cidrs(context: StepContext) -> list[str]:
    """Return the networks of the pods: ``pod_cidr``, and those in the CNI's own objects."""
    settings = context.cluster.settings
    found = {settings.pod_cidr}
    # A host is also reset while the API is unreachable.
    with suppress(ScalerError):
        found.update(cni.of(settings.cni).read(clients(context)).cidrs)
    return sorted(found)


READY_SECONDS = 60.0
# How long to wait if only another node is at fault: as long as BGP sessions need to be established.
OTHERS_SECONDS = 20.0


class NetworkJoined:
    """Ensure that the CNI's objects for the nodes exist, and that the CNI runs on each node."""

    title = "Join the CNI"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [f"create what {settings.cni} keeps for a node, and wait until it reports the node as ready"]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Create missing objects, then wait until the CNI is ready on every node."""
        driver, known = cni.of(context.cluster.settings.cni), clients(context)
        failures = _joined(context.clock, driver, known, hosts)
        waiting = [host for host in hosts if host.name not in failures]
        started = context.clock.monotonic()
        lacking: Mapping[str, Lacking] = {}

        def is_ready() -> bool:
            nonlocal lacking
            try:
                lacking = driver.lacking(known, waiting)
            except UnreachableError as e:
                lacking = {host.name: Lacking(e.message) for host in waiting}
            others_timed_out = context.clock.monotonic() - started >= OTHERS_SECONDS
            return not any(each.fatal or not others_timed_out for each in lacking.values())

        wait_until(context.clock, is_ready, timeout=READY_SECONDS, every=0.5)
        for name, each in lacking.items():
            if each.fatal:
                failures[name] = f"not after {READY_SECONDS:g} s: {each.why}"
            else:
                context.say(f"{name}: {each.why}")
        return failures

    def undo(self, context: StepContext, host: Host) -> None:
        """Delete the objects that were created for the host; what is stored on its Node is deleted with the Node."""
        cni.of(context.cluster.settings.cni).unjoin(clients(context), host)


def _joined(clock: Clock, driver: Cni, known: Clients, hosts: Sequence[Host]) -> dict[str, str]:
    """Create missing objects; retry while the API is unreachable, for example because the VIP moves."""
    failures: dict[str, str] = {}
    last: UnreachableError | None = None

    def made() -> bool:
        nonlocal failures, last
        try:
            failures = driver.join(known, hosts)
        except UnreachableError as e:
            last = e
            return False
        return True

    if not wait_until(clock, made, timeout=OTHERS_SECONDS, every=0.5) and last:
        raise last
    return failures


JOIN_NETWORK = NetworkJoined()


class NetworkLeft(Irreversible):
    """Ensure that the CNI has no objects for the nodes; report those that stay."""

    title = "Remove nodes from the CNI"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [f"delete what {settings.cni} keeps for the node: its peers, and the addresses that were its own"]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Delete the objects; those that cannot be deleted safely stay, and are reported at the end."""
        left = cni.of(context.cluster.settings.cni).leave(clients(context), hosts)
        for name, why in left.items():
            context.postpone(name, why)
        return {}


LEAVE_NETWORK = NetworkLeft()
