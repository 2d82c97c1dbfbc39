"""Add hosts to the load balancers of a running cluster, and remove them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.ssh import on_each
from scaler.control_plane.load_balancers.steps import keepalived
from scaler.control_plane.load_balancers.steps.backends import driver_clients, driver_of, read_backends
from scaler.control_plane.load_balancers.steps.install import (
    install_balancers,
    is_installed,
    reset_balancers,
    undo_install,
)
from scaler.control_plane.load_balancers.steps.takeover import other_balancers
from scaler.engine.host_context import hosts_except
from scaler.errors import ScalerError
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo, Step, Tag
from scaler.network.load_balancers import Balancer

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures


def _served_masters(context: StepContext) -> list[Host]:
    """Return the masters that are backends now: another master may lack the endpoint's name in its certificate."""
    driver = driver_of(context)
    lb_clients = driver_clients(context)
    changing_names = [host.name for host in context.plan.hosts]
    balancers = other_balancers(context, *changing_names)
    backends_by_balancer = on_each(balancers, lambda host: driver.serving(lb_clients, Balancer(host.name, host)))

    served_addresses: set[str] = set()
    for backends in backends_by_balancer.values():
        if not isinstance(backends, ScalerError):
            served_addresses.update(backend.address for backend in backends)

    all_masters = list(lb_clients.cluster.masters)
    served_masters = [master for master in all_masters if master.address in served_addresses]
    # If no other load balancer reports a master, all masters are used.
    return served_masters or all_masters


def _restore_peers_after_last_reset(context: StepContext, reset_host: Host) -> None:
    """Remove the run's new load balancers from Keepalived's peers, if ``reset_host`` was the last one to be reset."""
    cluster = context.cluster
    old_names = {balancer.name for balancer in cluster.loadbalancers}
    new_hosts = hosts_except(context.plan.hosts, old_names)
    if not cluster.settings.vip or reset_host not in new_hosts:
        return
    if any(is_installed(context, host) for host in new_hosts):
        return
    # This finds the load balancers that are down, which the installation then leaves out.
    read_backends(context)
    install_balancers(context, cluster, _served_masters(context))


class AddBalancers(Step):
    """Ensure that the hosts serve the masters, and can take over the VIP."""

    name = "balancers_added"
    title = "Add load balancers"
    phase = "Load balancers"
    words = "configure, start, test"
    tags = (Tag.ADDS_BALANCER, Tag.SETS_PEERS, Tag.STARTS_BALANCER)
    commits = "it is a load balancer, and may have clients"
    description = (
        "With a VIP, add the host to the peers of Keepalived on the other load balancers; the VIP does not move.",
        "Configure and start the load balancer and Keepalived; wait until the API answers through the host.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Install the load balancers."""
        target = context.cluster.with_balancers(hosts)
        install_balancers(context, target, _served_masters(context))
        keepalived.must_pass(context, target, hosts)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Reset a new host; after the last new host, restore the peers of the other load balancers."""
        undo_install(context, context.cluster, host)
        try:
            _restore_peers_after_last_reset(context, host)
        except ScalerError as e:
            message = f"it may stay a peer of Keepalived, which does no harm: {e.message}"
            context.warn(Finding.note("stale-keepalived-peer", message, subject=host.name))


class ResetBalancers(NoUndo):
    """Ensure that scaler's load balancer and Keepalived are removed from the hosts."""

    name = "balancers_reset"
    title = "Reset the load balancer"
    phase = "Remove"
    words = "reset the load balancer"
    tags = (Tag.SKIPS_LOST_HOSTS,)
    commits = "its load balancer is reset"
    description = ("Stop the load balancer and Keepalived, and restore their files. Its clients connect again.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Run the playbook; permanently lost hosts are not contacted."""
        return reset_balancers(context, context.plan.reachable(hosts))


class RemovePeers(NoUndo):
    """Ensure that Keepalived on the remaining load balancers has only those as peers."""

    name = "peers_removed"
    title = "Update Keepalived's peers"
    phase = "Remove"
    words = "update Keepalived's peers"
    tags = (Tag.ACTS_ELSEWHERE, Tag.SETS_PEERS)
    description = ("Configure and reload Keepalived on the other load balancers; the VIP does not move.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Configure the remaining load balancers."""
        leaving_names = {host.name for host in hosts}
        staying = tuple(hosts_except(context.cluster.loadbalancers, leaving_names))
        target = context.cluster.model_copy(update={"loadbalancers": staying})
        install_balancers(context, target, _served_masters(context))
        return {}


ADD_BALANCERS = AddBalancers()
RESET_BALANCERS = ResetBalancers()
REMOVE_PEERS = RemovePeers()
