"""Move the VIP away from a load balancer whose host leaves, and keep open connections working.

The former holder keeps the VIP on its loopback interface, without ARP. So it still answers clients that do not know the
new holder yet, and it can still respond on open connections. A host that may get the VIP forwards packets of unknown
connections to the former holder; otherwise it would reset these connections.
"""

from __future__ import annotations

import ipaddress
from typing import TYPE_CHECKING

from scaler.drivers import lb
from scaler.errors import ScalerError, StepError
from scaler.gateways.clock import wait_while
from scaler.gateways.ssh import on_each
from scaler.gateways.ssh.addresses import interface_of
from scaler.gateways.timeouts import limit_text
from scaler.steps.base import NoUndo
from scaler.steps.load_balancers.backends import must_answer, serving_balancers
from scaler.steps.load_balancers.takeover import holds_vip, other_balancers
from scaler.steps.units import start, stop

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

KEEPALIVED = "keepalived.service"
# Keepalived notifies the others when it stops, so they do not wait for missing advertisements.
SECONDS = 15.0
# Keepalived with the highest priority takes the VIP once its checks have passed, after three advertisements.
RETURN_SECONDS = 10.0
NO_VIP = "There is nothing to do: the cluster has no VIP."

# The host neither answers ARP requests for the VIP nor sends them from it (Linux, Documentation/networking/ip-sysctl).
# The previous ARP settings are saved in a file that the reset of a host does not delete.
HOLD = """
set -e
own=/proc/sys/net/ipv4/conf/$2
[ -e /run/scaler-vip ] || cat "$own/arp_ignore" "$own/arp_announce" > /run/scaler-vip
echo 1 > "$own/arp_ignore"
echo 2 > "$own/arp_announce"
ip address replace "$1/32" dev lo
"""
LET_GO = """
[ -e /run/scaler-vip ] || exit 0
own=/proc/sys/net/ipv4/conf/$2
ip address delete "$1/32" dev lo 2> /dev/null
{ read -r ignore; read -r announce; } < /run/scaler-vip
echo "$ignore" > "$own/arp_ignore" && echo "$announce" > "$own/arp_announce" && rm /run/scaler-vip
"""
_RULE = '-d "$1/32" -p tcp --dport "$2" ! --syn -j SCALER-VIP'
# Packets of this host's own connections have a socket here, so they are not forwarded.
SEND_ON = f"""
set -e
table="iptables -w -t mangle"
$table -N SCALER-VIP 2> /dev/null || $table -F SCALER-VIP
$table -A SCALER-VIP -m socket -j RETURN
$table -A SCALER-VIP -j TEE --gateway "$3"
$table -A SCALER-VIP -j DROP
$table -C PREROUTING {_RULE} 2> /dev/null || $table -I PREROUTING {_RULE}
"""
SEND_NOTHING_ON = f"""
table="iptables -w -t mangle"
$table -S SCALER-VIP > /dev/null 2>&1 || exit 0
$table -D PREROUTING {_RULE} 2> /dev/null
$table -F SCALER-VIP && $table -X SCALER-VIP
"""


def _start_forwarding(context: StepContext, host: Host, others: Sequence[Host]) -> bool:
    """Keep open connections through ``host`` when the VIP moves to one of ``others``; return whether that works.

    Otherwise the VIP still moves, by Keepalived alone.
    """
    if why := _set_up_forwarding(context, host, others):
        context.warn(f"connections through {host.name} may break when the VIP moves: {why}")
    return not why


def _set_up_forwarding(context: StepContext, host: Host, others: Sequence[Host]) -> str:
    vip = context.cluster.settings.vip or ""
    if ipaddress.ip_address(vip).version != 4:  # noqa: PLR2004 - IPv4
        return "connections are forwarded for IPv4 only"
    argv = [vip, str(context.cluster.settings.api_port), host.address]
    errors = {
        host.name: _run_for_interface(context, host, HOLD),
        **on_each(others, lambda other: _run_script(context, other, SEND_ON, argv)),
    }
    return "; ".join(f"{name}: {why}" for name, why in errors.items() if why)


def _stop_forwarding(context: StepContext, host: Host, *, to: Sequence[Host], on: Sequence[Host]) -> None:
    """Undo what ``_start_forwarding`` did, if anything; the run reports for ``host`` what could not be undone."""
    vip = context.cluster.settings.vip or ""
    argv = [vip, str(context.cluster.settings.api_port)]
    errors = {
        **on_each(to, lambda each: _run_for_interface(context, each, LET_GO)),
        **on_each(on, lambda each: _run_script(context, each, SEND_NOTHING_ON, argv)),
    }
    left = "; ".join(f"{name}: {why}" for name, why in errors.items() if why)
    if left:
        context.postpone(host.name, f"packets for the VIP may still be forwarded: {left}")


def _run_for_interface(context: StepContext, host: Host, script: str) -> str:
    try:
        interface = interface_of(context.ssh, host, host.address)
    except ScalerError as e:
        return e.message
    return _run_script(context, host, script, [context.cluster.settings.vip or "", interface])


def _run_script(context: StepContext, host: Host, script: str, argv: Sequence[str]) -> str:
    try:
        result = context.ssh.run(host, ["sh", "-c", script, "vip", *argv])
    except ScalerError as e:
        return e.message
    return "" if result.status == 0 else result.err.strip() or f"exit status {result.status}"


class MoveVip:
    """Ensure that Keepalived is stopped on the host, another load balancer has the VIP, and the API answers there."""

    title = "Move the VIP"
    commits = ""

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
        for host in sorted(leaving, key=lambda each: holds_vip(context, each)):
            if why := why_vip_stays(context, host):
                raise StepError(f"the VIP cannot move from {host.name}: {why}")
            _start_forwarding(context, host, _staying_balancers(context, host))
            stop(context, host, KEEPALIVED)
            _must_have_moved(context, host)
            must_answer(context)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Start Keepalived again; its priority decides whether the VIP returns to this host."""
        if not shares_vip(context.cluster, host):
            return
        others = _staying_balancers(context, host)
        _stop_forwarding(context, host, to=[host], on=others)
        holds = on_each(others, lambda each: holds_vip(context, each))
        holder = next((each for each in others if holds[each.name] is True), None)
        try:
            # A host that loses the VIP can neither answer nor reset its open requests: their clients would wait.
            forwards = holder is not None and _start_forwarding(context, holder, [host])
            start(context, host, KEEPALIVED)
            if forwards:
                wait_while(context.clock, lambda: not holds_vip(context, host), timeout=RETURN_SECONDS, every=0.2)
            must_answer(context)
        finally:
            # A run that was killed here may have left the VIP on any of them.
            _stop_forwarding(context, host, to=others, on=[host])


def shares_vip(cluster: Cluster, host: Host) -> bool:
    """Return whether ``host`` is one of the load balancers between which Keepalived moves a VIP."""
    balancers = {
        balancer.name for balancer in lb.driver_for(cluster.settings.loadbalancer).balancers(cluster) if balancer.host
    }
    return bool(cluster.settings.vip) and host.name in balancers & {each.name for each in cluster.loadbalancers}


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
            holders = [each.name for each in others if holds_vip(context, each)]
        except ScalerError as e:
            return e.message or e.kind
        return "" if len(holders) == 1 else f"{', '.join(holders) or 'no load balancer'} has it"

    if why := wait_while(context.clock, problem, timeout=SECONDS, every=0.2):
        raise StepError(
            f"the VIP {vip} did not move from {host.name}: {why}; waited {limit_text(SECONDS)}",
            hint=f"systemctl status {KEEPALIVED} on {', '.join(each.name for each in others) or 'another balancer'}",
        )


MOVE_VIP = MoveVip()


class ReleaseVip(NoUndo):
    """Ensure that the former holder no longer has the VIP, and that no load balancer forwards connections to it."""

    title = "Release the VIP"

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
