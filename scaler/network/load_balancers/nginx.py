"""Run Nginx with its stream module on hosts of its own.

It has no health checks, so scaler itself probes each backend from the same host.
"""

from __future__ import annotations

from functools import partial

from scaler.clients.ssh import https
from scaler.errors import StepError
from scaler.model import backend_lines
from scaler.model.edited_files import SECTION
from scaler.network.load_balancers import Backend, Balancer, BalancerClients, host_of
from scaler.network.load_balancers.on_hosts import OnHosts


class Nginx(OnHosts):
    """The distribution's Nginx with its stream module."""

    title = "Nginx"
    configuration = "/etc/nginx/nginx.conf"
    selinux_boolean = "httpd_can_network_connect"

    def serving(self, clients: BalancerClients, balancer: Balancer) -> tuple[Backend, ...]:
        """Return the servers in the configuration file, with the response of each to /readyz from this host."""
        host = host_of(balancer)
        unit = clients.ssh.run(
            host, ["systemctl", "show", "--property=Id,ActiveState,SubState,NRestarts", "nginx.service"]
        )
        if {"ActiveState=active", "ActiveState=reloading"}.isdisjoint(unit.out.split()):
            raise StepError(f"{balancer.name}: nginx does not run", hint="systemctl status nginx there")
        result = clients.ssh.run(host, ["cat", self.configuration])
        if result.status != 0:
            raise StepError(f"{balancer.name}: {self.configuration} cannot be read: {result.err.strip()}")
        backends = partial(backend_lines.backends, result.out, clients.masters_by_name, port=clients.port)
        addresses = backends(SECTION) or backends()
        requests = [https.Request(address=address, port=clients.port, ca=clients.ca) for address in addresses]
        responses = https.send(clients.ssh, host, requests) if requests else []
        return tuple(
            Backend(address, up=not response.error, reason=response.error, no_answer=not response.status)
            for address, response in zip(addresses, responses, strict=True)
        )


DRIVER = Nginx()
