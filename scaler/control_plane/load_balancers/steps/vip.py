"""Move the VIP away from a load balancer whose host leaves, and keep open connections working.

The former holder keeps the VIP on its loopback interface, without ARP. So it still answers clients that do not know the
new holder yet, and it can still respond on open connections. A host that may get the VIP forwards packets of unknown
connections to the former holder; otherwise it would reset these connections.
"""

from __future__ import annotations

import ipaddress
from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.ssh import host_script, on_each
from scaler.clients.ssh.addresses import interface_of
from scaler.clients.timeouts import limit_text
from scaler.control_plane.load_balancers.steps.backends import serving_balancers, wait_for_api_endpoint
from scaler.control_plane.load_balancers.steps.takeover import holds_vip, other_balancers
from scaler.errors import ScalerError, StepError
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo, Step, Tag
from scaler.network import load_balancers
from scaler.session.units.control import start, stop

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures

KEEPALIVED = "keepalived.service"
# Keepalived notifies the others when it stops, so they do not wait for missing advertisements.
SECONDS = 15.0
# Keepalived with the highest priority takes the VIP once its checks have passed, after three advertisements.
RETURN_SECONDS = 10.0
NO_VIP = "There is nothing to do: the cluster has no VIP."


def _start_forwarding(context: StepContext, host: Host, others: Sequence[Host]) -> bool:
    """Keep open connections through ``host`` when the VIP moves to one of ``others``; return whether that works.

    Otherwise the VIP still moves, by Keepalived alone.
    """
    if why := _set_up_forwarding(context, host, others):
        message = f"connections through {host.name} may break when the VIP moves: {why}"
        context.warn(Finding.note("vip-not-forwarded", message))
    return not why


def _set_up_forwarding(context: StepContext, host: Host, others: Sequence[Host]) -> str:
    vip = context.cluster.settings.vip or ""
    if ipaddress.ip_address(vip).version != 4:  # noqa: PLR2004 - IPv4
        return "connections are forwarded for IPv4 only"
    request = {"port": context.cluster.settings.api_port, "holder": host.address}
    errors = {
        host.name: _run_for_interface(context, host, "vip.hold"),
        **on_each(others, lambda other: _run_operation(context, other, "vip.start_forwarding", request)),
    }
    return "; ".join(f"{name}: {why}" for name, why in errors.items() if why)


def _stop_forwarding(context: StepContext, host: Host, *, to: Sequence[Host], on: Sequence[Host]) -> None:
    """Undo what ``_start_forwarding`` did, if anything; the run reports for ``host`` what could not be undone."""
    request = {"port": context.cluster.settings.api_port}
    errors = {
        **on_each(to, lambda balancer: _run_for_interface(context, balancer, "vip.release")),
        **on_each(on, lambda balancer: _run_operation(context, balancer, "vip.stop_forwarding", request)),
    }
    for name, why in errors.items():
        if why:
            message = f"packets for the VIP may still be forwarded: {name}: {why}"
            fix = f"reboot {name}, unless it is down"
            context.postpone(host.name, Finding.action("vip-still-forwarded", message, fix=fix))


def _run_for_interface(context: StepContext, host: Host, operation: str) -> str:
    try:
        interface = interface_of(context.ssh, host, host.address)
    except ScalerError as e:
        return e.message
    return _run_operation(context, host, operation, {"interface": interface})


def _run_operation(context: StepContext, host: Host, operation: str, request: Mapping[str, object]) -> str:
    """Run an ``operation`` for the cluster's VIP; return its error, or an empty string."""
    try:
        result = host_script.run_change(context.ssh, host, operation, {"vip": context.cluster.settings.vip, **request})
    except ScalerError as e:
        return e.message
    if result.status != 0:
        return host_script.cause(result)
    context.changed_hosts.add(host.name)
    return ""


class MoveVip(Step):
    """Ensure that Keepalived is stopped on the host, another load balancer has the VIP, and the API answers there."""

    name = "vip_moved"
    title = "Move the VIP"
    phase = "Reconfigure"
    tags = (Tag.MOVES_VIP,)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        if not settings.vip:
            return [NO_VIP]
        return [
            f"Stop Keepalived on the host, and wait until the API answers at {settings.vip} on another load balancer.",
            "Open connections continue through the host until it is reset.",
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Stop Keepalived, and verify that another load balancer has the VIP."""
        leaving = [host for host in hosts if shares_vip(context.cluster, host)]
        if leaving:
            serving_balancers(context)
        # The holder is the last, so that the VIP moves once and connections are forwarded to that host.
        for host in sorted(leaving, key=lambda balancer: holds_vip(context, balancer)):
            if why := why_vip_stays(context, host):
                raise StepError(f"the VIP cannot move from {host.name}: {why}")
            _start_forwarding(context, host, _staying_balancers(context, host))
            stop(context, host, KEEPALIVED)
            _must_have_moved(context, host)
            wait_for_api_endpoint(context)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Start Keepalived again; its priority decides whether the VIP returns to this host."""
        if not shares_vip(context.cluster, host):
            return
        others = _staying_balancers(context, host)
        _stop_forwarding(context, host, to=[host], on=others)
        holds = on_each(others, lambda balancer: holds_vip(context, balancer))
        holder = next((balancer for balancer in others if holds[balancer.name] is True), None)
        try:
            # A host that loses the VIP can neither answer nor reset its open requests: their clients would wait.
            forwards = holder is not None and _start_forwarding(context, holder, [host])
            start(context, host, KEEPALIVED)
            if forwards:
                wait_while(context.clock, lambda: not holds_vip(context, host), timeout=RETURN_SECONDS, every=0.2)
            wait_for_api_endpoint(context)
        finally:
            # A run that was killed here may have left the VIP on any of them.
            _stop_forwarding(context, host, to=others, on=[host])


def shares_vip(cluster: Cluster, host: Host) -> bool:
    """Return whether ``host`` is one of the load balancers between which Keepalived moves a VIP."""
    balancers = {
        balancer.name
        for balancer in load_balancers.driver_for(cluster.settings.loadbalancer).balancers(cluster)
        if balancer.host
    }
    return bool(cluster.settings.vip) and host.name in balancers & {balancer.name for balancer in cluster.loadbalancers}


def _staying_balancers(context: StepContext, holder: Host) -> list[Host]:
    """Return the load balancers that may take the VIP over from ``holder``, and do not leave."""
    return other_balancers(context, holder.name, *(host.name for host in context.plan.leaving))


def why_vip_stays(context: StepContext, host: Host) -> str:
    """Return why no other load balancer can take the VIP from ``host``; empty if one can, or if it never has it."""
    if not shares_vip(context.cluster, host) or _staying_balancers(context, host):
        return ""
    return "; ".join(["no other load balancer serves", *(e.message for e in context.balancers_down.values())])


def _must_have_moved(context: StepContext, host: Host) -> None:
    vip = context.cluster.settings.vip or ""
    others = other_balancers(context, host.name)

    def problem() -> str:
        try:
            if holds_vip(context, host):
                return f"{host.name} still has it"
            holders = [balancer.name for balancer in others if holds_vip(context, balancer)]
        except ScalerError as e:
            return e.message or e.kind
        return "" if len(holders) == 1 else f"{', '.join(holders) or 'no load balancer'} has it"

    if why := wait_while(context.clock, problem, timeout=SECONDS, every=0.2):
        raise StepError(
            f"the VIP {vip} did not move from {host.name}: {why}; waited {limit_text(SECONDS)}",
            hint=f"systemctl status {KEEPALIVED} on {', '.join(other.name for other in others) or 'another balancer'}",
        )


MOVE_VIP = MoveVip()


class ReleaseVip(NoUndo):
    """Ensure that the former holder no longer has the VIP, and that no load balancer forwards connections to it."""

    name = "vip_let_go"
    title = "Release the VIP"
    phase = "Remove"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [f"Stop forwarding connections for {settings.vip} to its former holder."] if settings.vip else [NO_VIP]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Undo the settings that kept open connections working."""
        for host in hosts:
            if shares_vip(context.cluster, host):
                _stop_forwarding(context, host, to=[host], on=_staying_balancers(context, host))
        return {}


RELEASE_VIP = ReleaseVip()
