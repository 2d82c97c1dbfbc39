"""Add hosts to the load balancers of a running cluster, and remove them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.drivers.lb import Balancer
from scaler.errors import ScalerError
from scaler.gateways.ssh import on_each
from scaler.plan.recipes.load_balancers import with_balancers
from scaler.steps.base import FixedDescription, NoUndo, without
from scaler.steps.load_balancers.backends import clients, driver_of, read_backends
from scaler.steps.load_balancers.install import install_balancers, is_installed, reset_balancers, undo_install
from scaler.steps.load_balancers.takeover import other_balancers

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host
    from scaler.steps.base import Failures, StepContext


def _served_masters(context: StepContext) -> list[Host]:
    """Return the masters that are backends now: another master may lack the endpoint's name in its certificate."""
    driver, lb_clients = driver_of(context), clients(context)
    serving = other_balancers(context, *(host.name for host in context.plan.hosts))
    results = on_each(serving, lambda host: driver.serving(lb_clients, Balancer(host.name, host))).values()
    served = {each.address for found in results if not isinstance(found, ScalerError) for each in found}
    masters = lb_clients.cluster.masters
    return [master for master in masters if master.address in served] or list(masters)


class AddBalancers(FixedDescription):
    """Ensure that the hosts serve the masters, and can take over the VIP."""

    title = "Add load balancers"
    commits = "it is a load balancer, and may have clients"
    description = (
        "With a VIP, add the host to the peers of Keepalived on the other load balancers; the VIP does not move.",
        "Configure and start the load balancer and Keepalived; wait until the API answers through the host.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Install the load balancers."""
        install_balancers(context, with_balancers(context.cluster, hosts), _served_masters(context))
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Reset a new host; after the last new host, restore the peers of the other load balancers."""
        cluster = context.cluster
        undo_install(context, cluster, host)
        new = without(context.plan.hosts, {each.name for each in cluster.loadbalancers})
        try:
            if cluster.settings.vip and host in new and not any(is_installed(context, each) for each in new):
                read_backends(context)
                install_balancers(context, cluster, _served_masters(context))
        except ScalerError as e:
            context.postpone(host.name, f"it may stay a peer of Keepalived, which does no harm: {e.message}")


class ResetBalancers(FixedDescription, NoUndo):
    """Ensure that scaler's load balancer and Keepalived are removed from the hosts."""

    title = "Reset the load balancer"
    commits = "its load balancer is reset"
    description = ("Stop the load balancer and Keepalived, and restore their files. Its clients connect again.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Run the playbook; permanently lost hosts are not contacted."""
        return reset_balancers(context, context.plan.reachable(hosts))


class RemovePeers(FixedDescription, NoUndo):
    """Ensure that Keepalived on the remaining load balancers has only those as peers."""

    title = "Remove the host from Keepalived's peers"
    description = ("Configure and reload Keepalived on the other load balancers; the VIP does not move.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Configure the remaining load balancers."""
        staying = tuple(without(context.cluster.loadbalancers, {host.name for host in hosts}))
        install_balancers(
            context, context.cluster.model_copy(update={"loadbalancers": staying}), _served_masters(context)
        )
        return {}


ADD_BALANCERS, RESET_BALANCERS, REMOVE_PEERS = AddBalancers(), ResetBalancers(), RemovePeers()
