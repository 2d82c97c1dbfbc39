"""Run a load balancer on every worker at 127.0.0.1: HAProxy, as a systemd unit of scaler.

A master uses its own API server instead.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.clients.ssh import https
from scaler.network.load_balancers import Balancer, BalancerClients, host_of
from scaler.network.load_balancers.on_hosts import WithSocket

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Cluster, Host


class Local(WithSocket):
    """The HAProxy on each worker."""

    title = "local balancers"
    configuration = "/etc/kube-lb/haproxy.cfg"
    unit = "kube-lb.service"
    everywhere = True
    playbook = "local_balancer.yml"
    group = "workers"
    socket = "/run/kube-lb/admin.sock"
    selinux_boolean = "haproxy_connect_any"

    def balancers(self, cluster: Cluster) -> tuple[Balancer, ...]:
        """Return one for each worker that is not a master."""
        masters = {host.name for host in cluster.masters}
        return tuple(Balancer(host.name, host) for host in cluster.workers if host.name not in masters)

    def variables(self, clients: BalancerClients, host: Host, masters: Sequence[Host]) -> dict[str, Any]:
        """Return the masters; workers hold no VIP."""
        del clients, host
        return {"lb_masters": [{"name": m.name, "address": m.address} for m in masters]}

    def probe(self, clients: BalancerClients, balancer: Balancer) -> str:
        """Request /readyz through 127.0.0.1 of the worker."""
        port = clients.cluster.settings.local_api_port
        request = https.Request(address="127.0.0.1", port=port, ca=clients.ca)
        return https.send(clients.ssh, host_of(balancer), [request])[0].error


DRIVER = Local()
