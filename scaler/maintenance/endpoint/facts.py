"""Read which API servers the components of a host use, and choose the kubeconfigs that get a new endpoint."""

from __future__ import annotations

from ipaddress import ip_address, ip_network
from typing import TYPE_CHECKING, Literal

from scaler.clients.probes.certificates import HostService
from scaler.clients.ssh import host_script
from scaler.install.reference.endpoint import is_unknown_balancer
from scaler.model.base import Value
from scaler.model.endpoints import is_loopback, join_host_port

if TYPE_CHECKING:
    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.endpoint_change import EndpointChange

EditKind = Literal["certificate", "server"]


class TextEdit(Value):
    """A replacement in the file ``path`` on a host; ``restarts`` are the services that need a restart after it."""

    kind: EditKind
    path: str
    old: str
    new: str
    restarts: tuple[str, ...] = ()


class _Server(Value):
    prefix: str
    written: str
    host: str
    port: int

    @property
    def endpoint(self) -> str:
        return join_host_port(self.host, self.port)


class _Kubeconfig(Value):
    servers: tuple[_Server, ...]
    used_by: tuple[str, ...]


class HostKubeconfigs(Value):
    """The services of a host, their kubeconfigs by real path, and the addresses of the servers' names.

    A host with the record of an earlier run is ``unfinished``; that run has not verified the ``pending`` services.
    """

    services: dict[str, HostService]
    files: dict[str, _Kubeconfig]
    resolved: dict[str, tuple[str, ...]]
    unfinished: bool
    pending: tuple[str, ...]

    def uses(self, endpoint: str) -> bool:
        """Return whether a kubeconfig has the server HOST:PORT."""
        return any(server.endpoint == endpoint for file in self.files.values() for server in file.servers)

    def edits(self, cluster: Cluster, host: Host, change: EndpointChange) -> list[TextEdit]:
        """Return the edits that move ``host`` to the new endpoint."""
        known = {change.old, *(cluster.settings.endpoint_for(master, master=True) for master in cluster.masters)}
        return [
            TextEdit(
                kind="server",
                path=path,
                old=server.prefix + server.written,
                new=server.prefix + change.new,
                restarts=tuple(name for name in file.used_by if self.services[name].unit),
            )
            for path, file in self.files.items()
            for server in file.servers
            # A kubeconfig with several servers may have other clusters.
            if (server.endpoint in known or not file.servers[1:]) and not self._stays(server, cluster, host, change)
        ]

    def _stays(self, server: _Server, cluster: Cluster, host: Host, change: EndpointChange) -> bool:
        """Return whether ``server`` is the new endpoint, or depends on no other host."""
        settings, addresses = cluster.settings, self.resolved.get(server.host, ())
        is_master = any(host.name == master.name for master in cluster.masters)
        at_api_port = is_master and server.port == settings.api_server_port
        if server.endpoint == change.new or (at_api_port and server.host in host.aliases):
            return True
        is_own_server = at_api_port and any(is_loopback(each) or each in host.aliases for each in addresses)
        if not is_own_server and is_unknown_balancer(settings, server.port):
            return False
        services = [ip_network(each) for each in settings.service_networks]
        return server.endpoint != change.old and any(
            is_loopback(address) or address in host.aliases or any(ip_address(address) in each for each in services)
            for address in addresses
        )


def inspect(ssh: Ssh, host: Host) -> HostKubeconfigs:
    """Return the kubeconfigs of the components on ``host``."""
    return host_script.read(ssh, host, "endpoint.read", {}, HostKubeconfigs, failed="its kubeconfigs could not be read")
