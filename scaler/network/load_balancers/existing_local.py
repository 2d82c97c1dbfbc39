"""Use the HAProxy or nginx that already runs on every node, like kube-lb and kube-nginx."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.network.load_balancers import Balancer
from scaler.network.load_balancers.in_place import InPlace

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster


class OnEveryNode(InPlace):
    """The load balancers of all nodes, and those of the group ``loadbalancers``."""

    everywhere = True

    def balancers(self, cluster: Cluster) -> tuple[Balancer, ...]:
        """Return one for each host, workers first."""
        settings = cluster.settings
        masters = cluster.masters if settings.masters_are_nodes and settings.local_balancer_on_masters else ()
        hosts = {host.name: host for host in (*cluster.workers, *masters, *cluster.loadbalancers)}
        return tuple(Balancer(name, host) for name, host in hosts.items())


DRIVER = OnEveryNode()
