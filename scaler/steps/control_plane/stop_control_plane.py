"""Stop the control plane of leaving masters, and wait until the Service ``kubernetes`` drops their addresses."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError, StepError
from scaler.facts import running
from scaler.gateways.clock import wait_while
from scaler.gateways.kube import resources
from scaler.gateways.timeouts import scaled
from scaler.model.journal_facts import DeleteMasterLeaseIntent
from scaler.steps.base import failures_on, hosts_except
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
            "Stop and disable the controller manager and the scheduler, then the API server.",
            (
                f"Wait until the Service 'kubernetes' drops its address; after {scaled(LEAVE_SECONDS):g} s, "
                "delete its lease."
            ),
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Stop the units on all hosts in parallel; from then on they are not among the masters in service."""
        prefix = _read_prefix(context, hosts)

        def stop_units(host: Host) -> None:
            stop(context, host, *CONTROLLERS)
            context.installer.masters.prepare_stop(context.ssh, host)
            stop(context, host, APISERVER)
            # The first half of a replacement may have left a restart of this API server to the operator.
            context.retract(host.name)

        failures = failures_on(hosts, stop_units)
        stopped = hosts_except(hosts, failures)
        context.masters[:] = hosts_except(context.masters, {host.name for host in stopped})
        return failures | failures_on(stopped, lambda host: _must_leave_endpoints(context, host, prefix))

    def undo(self, context: StepContext, host: Host) -> None:
        """Start the API server, and the controllers when it is ready."""
        start(context, host, APISERVER)
        must_be_ready(context, host)
        for unit in CONTROLLERS:
            start(context, host, unit)
        if host.name not in {master.name for master in context.masters}:
            context.masters.append(host)


def _read_prefix(context: StepContext, leaving: Sequence[Host]) -> str:
    """Return the prefix of the API servers' keys in etcd, from the flags of one that runs."""
    for master in hosts_except(context.masters, {host.name for host in leaving}) or leaving:
        flags = running.read_flags(context.ssh, master).components.get(running.APISERVER)
        if flags is not None:
            return flags.get("etcd-prefix", PREFIX).rstrip("/")
    return PREFIX


def _must_leave_endpoints(context: StepContext, host: Host, prefix: str) -> None:
    if not _stays_an_endpoint(context, host):
        return
    # An API server that was killed has not removed its lease, which stays until it expires.
    key = f"{prefix}/masterleases/{host.address}"
    context.say(f"{host.name}: its address is still an endpoint of 'kubernetes'; its lease {key} is deleted")
    context.note(DeleteMasterLeaseIntent(key=key))
    context.etcd.delete(key)
    if _stays_an_endpoint(context, host):
        raise StepError(
            f"{host.address} is still an endpoint of the Service 'kubernetes' though its API server is stopped",
            hint="scaler kubectl -- get endpoints kubernetes; then run the same command again",
        )


def _stays_an_endpoint(context: StepContext, host: Host) -> bool:
    def is_listed() -> bool:
        try:
            endpoints = context.kube.find(resources.ENDPOINTS, "kubernetes", namespace="default") or {}
        except ScalerError:
            return True
        subsets = endpoints.get("subsets") or ()
        return host.address in {address["ip"] for subset in subsets for address in subset.get("addresses") or ()}

    return wait_while(context.clock, is_listed, timeout=LEAVE_SECONDS, every=0.5)


STOP_CONTROL_PLANE = ControlPlaneStopped()
