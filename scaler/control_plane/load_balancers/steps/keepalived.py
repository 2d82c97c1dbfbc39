"""Verify that Keepalived's own check passes.

If it fails on all hosts, their priorities drop alike. The API then answers, but the VIP never leaves a load balancer
that has stopped.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Literal

from scaler.clients.clock import wait_while
from scaler.clients.ssh import host_script, on_each
from scaler.engine.host_context import hosts_except
from scaler.errors import ScalerError, StepError
from scaler.model.base import Value
from scaler.model.findings import Finding
from scaler.network import balancer_host
from scaler.preflight import selinux

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.clock import Clock
    from scaler.clients.ssh import Ssh
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Cluster, Host, Settings

# The state changes after two checks, which start every 2 seconds and take up to 2.
CHANGE_SECONDS = 6.0
_TIMEOUT_SECONDS = 20.0
_FAULTS = {
    "fails": "Keepalived's check fails although a master is up",
    "disabled": "Keepalived does not run its check",
}


class _Check(Value):
    state: Literal["passes", "fails", "disabled", "unknown"]


def read_state(ssh: Ssh, host: Host) -> str:
    """Return the state of the check; it is unknown on a host that cannot be read, which other checks report."""
    failed = "Keepalived cannot be read"
    try:
        return host_script.read(ssh, host, "balancers.keepalived.read", {}, _Check, failed=failed).state
    except ScalerError:
        return "unknown"


def find_fault(ssh: Ssh, clock: Clock, settings: Settings, host: Host, seconds: float) -> Finding | None:
    """Return the fault of a check that does not pass within ``seconds``; the load balancer on ``host`` must serve."""
    fault = wait_while(clock, lambda: _FAULTS.get(read_state(ssh, host)), timeout=seconds, every=0.5)
    if not fault:
        return None
    message = f"{host.name}: {fault}, so the VIP may stay on a load balancer that is down"
    command = "journalctl -u keepalived; systemctl cat keepalived"
    advice = f"find what keeps Keepalived from its script or from port {settings.api_port}; on {host.name}: {command}"
    with suppress(ScalerError):
        for violation in selinux.violations(balancer_host.inspect(ssh, host, settings), settings.api_port):
            advice = f"{violation.message}; on {host.name}: {violation.fix}"
    return Finding.unmet("keepalived-check-fails", message, fix=advice)


def must_pass(context: StepContext, target: Cluster, hosts: Sequence[Host]) -> None:
    """Raise StepError if the check does not pass on ``hosts``; warn of the other load balancers of ``target``."""
    if not target.settings.vip:
        return
    required = {host.name for host in hosts}

    def inspect(host: Host) -> Finding | None:
        seconds = _TIMEOUT_SECONDS if host.name in required else CHANGE_SECONDS
        return find_fault(context.ssh, context.clock, target.settings, host, seconds)

    errors = []
    for name, fault in on_each(hosts_except(target.loadbalancers, context.balancers_down), inspect).items():
        if not isinstance(fault, Finding):
            continue
        if name in required:
            errors.append(str(fault))
        else:
            context.warn(Finding.action("keepalived-check-fails", fault.message, fix=fault.fix, subject=name))
    if errors:
        raise StepError("\n".join(errors))
