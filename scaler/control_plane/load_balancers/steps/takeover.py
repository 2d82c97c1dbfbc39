"""Check that other load balancers have taken over the clients of those that scaler cannot change.

Otherwise these clients would be sent to masters that restart or leave.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.ssh import https, on_each
from scaler.clients.ssh.addresses import holds
from scaler.engine.host_context import hosts_except
from scaler.errors import ScalerError, StepError, UnreachableError

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host

# Keepalived needs two failed checks, or three missing advertisements, to move the VIP.
TAKEOVER_SECONDS = 15.0


def holds_vip(context: StepContext, host: Host) -> bool:
    """Return whether ``host`` has the virtual IP address (VIP) on an interface other than loopback."""
    return holds(context.ssh, host, context.cluster.settings.vip or "")


def other_balancers(context: StepContext, *names: str) -> list[Host]:
    """Return the hosts of the group ``loadbalancers`` that are not known to be down, except ``names``."""
    return hosts_except(context.plan.reachable(context.cluster.loadbalancers), {*names, *context.balancers_down})


def must_have_no_clients(context: StepContext, down: Mapping[str, ScalerError]) -> None:
    """Wait until no client depends on the load balancers that are down; raises an error if clients still do.

    ``down`` maps the name of each such load balancer to the error of the last contact.
    """
    down_hosts = [host for host in context.cluster.loadbalancers if host.name in down]
    # If each node runs its own load balancer, there is no takeover to wait for.
    if not down_hosts or context.cluster.settings.balancer_on_each_node:
        return

    down_names = ", ".join(host.name for host in down_hosts)
    remaining_balancers = other_balancers(context, *down.keys())
    # An unreachable host has its own exit code, so keep that type of error.
    any_unreachable = any(isinstance(cause, UnreachableError) for cause in down.values())
    error_type = UnreachableError if any_unreachable else StepError
    error_text = "".join(f"\n{cause.with_hint}" for cause in down.values())
    if not remaining_balancers:
        raise error_type(
            f"no load balancer can be changed:{error_text}",
            hint=f"repair {down_names}, or set up a new load balancer: scaler add-loadbalancer HOST",
        )

    why_in_use = wait_while(
        context.clock,
        lambda: _why_in_use(context, down_hosts, remaining_balancers),
        timeout=TAKEOVER_SECONDS,
        every=1.0,
    )
    if why_in_use:
        vip_advice = " while Keepalived runs on the others" if context.cluster.settings.vip else ""
        raise error_type(
            f"{down_names} cannot be left out of this change, since {why_in_use}; the last contact failed:{error_text}",
            hint=f"repair {down_names}, or power off {down_names}{vip_advice}; then run the same command again",
        )


def _why_in_use(context: StepContext, hosts: Sequence[Host], others: Sequence[Host]) -> str:
    """Return why clients may still use the load balancers ``hosts``, as seen from the ``others``; empty if not."""
    settings = context.cluster.settings
    if settings.vip:
        has_vip = on_each(others, lambda other: holds_vip(context, other))
        # A result can also be an error.
        moved = any(result is True for result in has_vip.values())
        return "" if moved else f"no other load balancer has the VIP {settings.vip}"
    requests = [https.Request(address=host.address, port=settings.api_port) for host in hosts]
    results = on_each(others, lambda other: https.send(context.ssh, other, requests, seconds=3)).values()
    responses = []
    for result in results:
        if not isinstance(result, ScalerError):
            responses += result
    if not responses:
        return "no other load balancer answers"
    if any(response.status for response in responses):
        return f"the API answers at port {settings.api_port} there"
    return ""
