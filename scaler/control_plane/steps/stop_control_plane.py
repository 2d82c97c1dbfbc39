"""Stop the control plane of leaving masters, and wait until the Service ``kubernetes`` drops their addresses."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.probes import running
from scaler.clients.timeouts import scaled
from scaler.control_plane.steps.api_servers import must_be_ready
from scaler.control_plane.steps.network_first import bring_up_network
from scaler.control_plane.steps.place_files import APISERVER, CONTROLLERS
from scaler.engine.host_context import failures_on, hosts_except
from scaler.errors import ScalerError, StepError
from scaler.model.plans.step import Step, Tag
from scaler.session.units import api_endpoints
from scaler.session.units.control import start, stop

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures

LEAVE_SECONDS = 20.0


class ControlPlaneStopped(Step):
    """Ensure that its controllers and API server are stopped and disabled, and its address is no longer an endpoint."""

    name = "control_plane_stopped"
    title = "Stop the control plane"
    phase = "Stop"
    words = "control plane"
    tags = (Tag.NEEDS_DRAIN,)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan, settings
        return [
            "Stop and disable the controller manager and the scheduler, then the API server.",
            (
                f"Wait until the Service 'kubernetes' drops its address; after {scaled(LEAVE_SECONDS):g} s, "
                "delete its lease."
            ),
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Stop the units on all hosts in parallel; from then on they are not among the masters in service."""
        flags = _read_flags(context, hosts)

        def stop_units(host: Host) -> None:
            api_endpoints.must_be_allowed(context, host)
            stop(context, host, *CONTROLLERS)
            stop_api_server(context, host)
            # The first half of a replacement may have left a restart of this API server to the operator.
            context.retract(host.name)

        failures = failures_on(hosts, stop_units)
        stopped = hosts_except(hosts, failures)
        context.masters[:] = hosts_except(context.masters, {host.name for host in stopped})
        return failures | failures_on(stopped, lambda host: _must_leave_endpoints(context, host, flags))

    def undo(self, context: StepContext, host: Host) -> None:
        """Start the API server once the host has its network, and the controllers when it is ready."""
        bring_up_network(context, host)
        start(context, host, APISERVER)
        must_be_ready(context, host)
        for unit in CONTROLLERS:
            start(context, host, unit)
        if host.name not in {master.name for master in context.masters}:
            context.masters.append(host)


def stop_api_server(context: StepContext, host: Host) -> None:
    """Stop and disable an API server that is no backend of a load balancer, after the Service has dropped it."""
    api_endpoints.withdraw(context, host)
    context.installer.masters.prepare_stop(context.ssh, host)
    stop(context, host, APISERVER)


def _read_flags(context: StepContext, leaving: Sequence[Host]) -> Mapping[str, str]:
    """Return the flags of an API server that runs."""
    for master in hosts_except(context.masters, {host.name for host in leaving}) or leaving:
        flags = running.read_flags(context.ssh, master).components.get(running.APISERVER)
        if flags is not None:
            return flags
    return {}


def _must_leave_endpoints(context: StepContext, host: Host, flags: Mapping[str, str]) -> None:
    if not _stays_an_endpoint(context, host):
        return
    # An API server that was killed has not removed its lease, which stays until it expires.
    key = api_endpoints.lease_key(flags, host.address)
    context.say(f"{host.name}: its address is still an endpoint of 'kubernetes'; its lease {key} is deleted")
    api_endpoints.delete_lease(context, key)
    if _stays_an_endpoint(context, host):
        raise StepError(
            f"{host.address} is still an endpoint of the Service 'kubernetes' though its API server is stopped",
            hint="scaler kubectl -- get endpoints kubernetes; then run the same command again",
        )


def _stays_an_endpoint(context: StepContext, host: Host) -> bool:
    def is_listed() -> bool:
        try:
            return host.address in api_endpoints.read_addresses(context.kube)
        except ScalerError:
            return True

    return wait_while(context.clock, is_listed, timeout=LEAVE_SECONDS, every=0.5)


STOP_CONTROL_PLANE = ControlPlaneStopped()
