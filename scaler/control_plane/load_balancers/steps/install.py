"""Set up load balancers beside those that serve, and reset them; the VIP stays on its holder.

The holder is configured first: it keeps the highest priority, and advertises to a new peer before that peer starts.
"""

from __future__ import annotations

from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

from scaler.clients.clock import wait_while
from scaler.clients.ssh import host_script, on_each, vrrp
from scaler.clients.timeouts import limit_text, scaled
from scaler.control_plane.load_balancers.steps.backends import driver_clients, driver_of, must_serve
from scaler.control_plane.load_balancers.steps.takeover import holds_vip
from scaler.control_plane.load_balancers.steps.vip import KEEPALIVED
from scaler.control_plane.steps.api_servers import is_ready
from scaler.engine.host_context import hosts_except, run_playbook
from scaler.errors import ScalerError, StepError
from scaler.inventory import fenced
from scaler.model import edited_files
from scaler.network import balancer_host, load_balancers
from scaler.network.load_balancers.on_hosts import FIRST_PRIORITY, MAX_PRIORITY, read_keepalived
from scaler.preflight import priorities
from scaler.preflight.balancers import default_maxconn
from scaler.session.units.control import stop

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.step import Failures

RECEIPT = "/var/lib/scaler/loadbalancer.json"
SECONDS = 20.0


def install_balancers(context: StepContext, target: Cluster, masters: Sequence[Host]) -> None:
    """Ensure that the load balancers of ``target`` serve ``masters``, and that exactly one of them holds the VIP."""
    own = _context_for(context, target)
    hosts = hosts_except(target.loadbalancers, context.balancers_down)
    if not target.settings.vip:
        _configure(own, hosts, masters)
        return
    first, *others = _with_vrrp(own, hosts)
    with keeping_vip(own, first):
        _configure(own, [first], masters)
        wait_for_holder(own, hosts, only_one=False)
    new = hosts_except(others, {each.name for each in context.cluster.loadbalancers})
    _raise_for(on_each(new, partial(_must_hear_holder, own)))
    _configure(own, others, masters)
    wait_for_holder(own, hosts)


def validate_balancers(context: StepContext, target: Cluster, hosts: Sequence[Host]) -> Failures:
    """Return why ``hosts`` would refuse their configuration in ``target``; nothing is changed."""
    own = _context_for(context, target)
    return driver_of(own).validate(driver_clients(own), [_balancer(own, host) for host in hosts], target.masters)


def planned_priorities(context: StepContext, target: Cluster, hosts: Sequence[Host]) -> dict[str, int]:
    """Return the priority that Keepalived gets on each of ``hosts`` in ``target``."""
    return priorities.of_inventory(target, _with_vrrp(_context_for(context, target), hosts))


def undo_install(context: StepContext, target: Cluster, host: Host) -> None:
    """Reset ``host``; if it is a load balancer in the inventory, restore the inventory's configuration."""
    cluster = context.cluster
    if host.name not in {each.name for each in cluster.loadbalancers}:
        _raise_for(reset_balancers(context, [host]))
    elif target.settings.vip and not cluster.settings.vip and host.name not in context.balancers_down:
        stop(context, host, KEEPALIVED)
        _configure(_context_for(context, cluster), [host], context.masters)


def reset_balancers(context: StepContext, hosts: Sequence[Host]) -> Failures:
    """Stop scaler's load balancer and Keepalived on ``hosts``, and restore the previous files."""
    return run_playbook(context, "loadbalancer_remove.yml", "loadbalancers", hosts, {}) if hosts else {}


def is_installed(context: StepContext, host: Host) -> bool:
    """Return whether scaler has set up a load balancer on ``host``."""
    return context.ssh.run(host, ["test", "-e", RECEIPT]).status == 0


def _context_for(context: StepContext, target: Cluster) -> StepContext:
    """Return a context whose driver writes whole files, also on an adopted cluster."""
    settings = target.settings.model_copy(update={"loadbalancer": load_balancers.own_program(target.settings)})
    return replace(context, cluster=target.model_copy(update={"settings": settings}))


def _balancer(context: StepContext, host: Host) -> load_balancers.Balancer:
    cluster, defaults = context.cluster, {}
    if cluster.settings.adopted:
        facts = balancer_host.inspect(context.ssh, host, cluster.settings)
        defaults = {"scaler_adopted": True, "haproxy_maxconn": default_maxconn(cluster, facts)}
    return load_balancers.Balancer(host.name, _with_defaults(context, host, **defaults))


def _with_defaults(context: StepContext, host: Host, **defaults: Any) -> Host:  # noqa: ANN401 - variables of roles
    return host.model_copy(update={"variables": defaults | context.cluster.variables_of(host)})


def _with_vrrp(context: StepContext, hosts: Sequence[Host]) -> list[Host]:
    """Return ``hosts`` with their peers and priorities, the highest priority first."""
    group, vip = context.cluster.loadbalancers, context.cluster.settings.api_host
    now = {host.name: edited_files.priority(read_keepalived(context.ssh, host)) for host in hosts}
    ranked = sorted(hosts, key=lambda host: (not holds_vip(context, host), -now[host.name]))
    # A host that is down lacks the new peers. If it took the VIP after its return, they would take the VIP too.
    lead = len(group) if len(hosts) < len(group) else 0
    top = min(MAX_PRIORITY, max(FIRST_PRIORITY, *now.values()) + lead)
    top = int(str(ranked[0].variables.get("keepalived_priority", top)))
    addresses = dict.fromkeys([*(each.address for each in group), *fenced.vrrp_peers(context.cluster)])
    peers = {host.name: [each for each in addresses if each != host.address] or [vip] for host in hosts}
    return [
        _with_defaults(context, host, keepalived_priority=top - rank, keepalived_peers=peers[host.name])
        for rank, host in enumerate(ranked)
    ]


@contextmanager
def keeping_vip(context: StepContext, host: Host) -> Iterator[None]:
    """Let a holder answer at the VIP during its reload: Keepalived drops the VIP when multicast becomes unicast."""
    vip = context.cluster.settings.vip
    if holds_vip(context, host):
        # The address expires if scaler is killed.
        request = {"vip": vip, "seconds": round(scaled(3 * SECONDS))}
        failed = f"{host.name}: the VIP cannot be added to lo"
        host_script.must_change(context.ssh, host, "vip.add_to_loopback", request, failed=failed)
    try:
        yield
    finally:
        host_script.run_change(context.ssh, host, "vip.delete_from_loopback", {"vip": vip})


def _configure(context: StepContext, hosts: Sequence[Host], masters: Sequence[Host]) -> None:
    for host in hosts:
        context.say(f"{host.name}: setting up the load balancer for {', '.join(each.name for each in masters)}")
        if not is_installed(context, host):
            # Debian starts it with a sample file. A reload would not apply the unit's drop-in.
            stop(context, host, f"{context.cluster.settings.loadbalancer}.service")
    balancers = [_balancer(context, host) for host in hosts]
    _raise_for(driver_of(context).set_backends(driver_clients(context), balancers, masters))
    context.changed_hosts.update(host.name for host in hosts)
    ready = on_each(masters if hosts else (), partial(is_ready, context))
    for balancer in balancers:
        must_serve(context, balancer, masters, [each for each in masters if ready[each.name] is not True])


def _must_hear_holder(context: StepContext, host: Host) -> None:
    """Raise StepError if Keepalived on ``host`` would become a second holder of the VIP."""
    settings = context.cluster.settings
    if holds_vip(context, host):
        return
    if all(each.router != settings.vrrp_router_id for each in vrrp.listen(context.ssh, host)):
        raise StepError(
            f"it receives no VRRP advertisements from the holder of the VIP {settings.vip}",
            hint="allow IP protocol 112 between the load balancers, and check keepalived_peers if it is set",
        )


def wait_for_holder(context: StepContext, hosts: Sequence[Host], *, only_one: bool = True) -> None:
    """Wait until one of ``hosts`` holds the VIP."""

    def problem() -> str:
        holders = [host.name for host in hosts if holds_vip(context, host)]
        if not holders:
            return "no load balancer"
        if only_one and len(holders) > 1:
            return " and ".join(holders)
        return ""

    if where := wait_while(context.clock, problem, timeout=SECONDS, every=0.2):
        raise StepError(
            f"the VIP {context.cluster.settings.vip} is on {where}; waited {limit_text(SECONDS)}",
            hint=f"journalctl -u {KEEPALIVED} on {', '.join(host.name for host in hosts)}",
        )


def _raise_for(failures: Mapping[str, str | ScalerError | None]) -> None:
    if lines := [f"{name}: {why if isinstance(why, str) else why.with_hint}" for name, why in failures.items() if why]:
        raise StepError("\n".join(lines))
