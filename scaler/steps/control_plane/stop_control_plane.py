"""Stop the control plane of a leaving master, and wait until the Service ``kubernetes`` no longer has its address."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError, StepError
from scaler.facts import running
from scaler.gateways.clock import wait_until
from scaler.steps.control_plane import etcd_servers
from scaler.steps.control_plane.api_servers import must_be_ready
from scaler.steps.control_plane.place_files import APISERVER, CONTROLLERS
from scaler.steps.units import start, stop

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

LEAVE_SECONDS = 20.0
PREFIX = "/registry"


class ControlPlaneStopped:
    """Ensure that its controllers and API server are stopped and disabled, and its address is no longer an endpoint."""

    title = "Stop the control plane"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan, settings
        return [
            "stop and disable controller manager and scheduler, then the API server (SIGTERM)",
            f"its address leaves the endpoints of 'kubernetes' within {LEAVE_SECONDS:g} s, else its lease is deleted",
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Stop the units; from then on the host is not one of the masters in service."""
        for host in hosts:
            prefix = _prefix(context, host)
            if context.cluster.settings.masters_from_reference:
                stop(context, host, *CONTROLLERS)
                etcd_servers.end(context.ssh, host, "stop")
            stop(context, host, *CONTROLLERS, APISERVER)
            context.masters[:] = [master for master in context.masters if master.name != host.name]
            _must_leave_endpoints(context, host, prefix)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Start the API server, and the controllers when it is ready."""
        start(context, host, APISERVER)
        must_be_ready(context, host)
        for unit in CONTROLLERS:
            start(context, host, unit)
        if host.name not in {master.name for master in context.masters}:
            context.masters.append(host)


def _prefix(context: StepContext, host: Host) -> str:
    """Return the prefix of the API servers' keys in etcd, from the flags of one that runs."""
    for master in [each for each in context.masters if each.name != host.name] or [host]:
        flags = running.read_flags(context.ssh, master).components.get(running.APISERVER)
        if flags is not None:
            return flags.get("etcd-prefix", PREFIX).rstrip("/")
    return PREFIX


def _must_leave_endpoints(context: StepContext, host: Host, prefix: str) -> None:
    if _left(context, host):
        return
    # An API server that was killed has not removed its lease, which stays until it expires.
    key = f"{prefix}/masterleases/{host.address}"
    context.say(f"{host.name}: its address is still an endpoint of 'kubernetes'; its lease {key} is deleted")
    context.note({"intent": "delete masterlease", "key": key})
    context.etcd.delete(key)
    if not _left(context, host):
        raise StepError(
            f"{host.address} is still an endpoint of the Service 'kubernetes' though its API server is stopped",
            hint="scaler kubectl -- get endpoints kubernetes; then run the same command again",
        )


def _left(context: StepContext, host: Host) -> bool:
    def is_removed() -> bool:
        try:
            result = context.kube.get("endpoints", ["kubernetes"], namespace="default")
        except ScalerError:
            return False
        subsets = [subset for each in result for subset in each.get("subsets") or ()]
        return host.address not in {address["ip"] for subset in subsets for address in subset.get("addresses") or ()}

    return wait_until(context.clock, is_removed, timeout=LEAVE_SECONDS, every=0.5)


STOP_CONTROL_PLANE = ControlPlaneStopped()
