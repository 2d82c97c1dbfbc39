"""Read a host's kubeconfigs and its connections to API servers, with one read-only command."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.ssh import host_script
from scaler.control_plane.api_clients.model import HostClients
from scaler.model.endpoints import API_SERVER_PORT
from scaler.nodes.credentials import NODE_DIRECTORIES, OTHER_DIRECTORIES

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host

SECONDS = 20.0
# ~ is the home directory of any user.
PLACES = (*NODE_DIRECTORIES, "/var/lib/kubelet/*config", "~/.kube", "~/*kubeconfig*", "~/*.conf", *OTHER_DIRECTORIES)


def inspect(ssh: Ssh, host: Host, servers: Iterable[str], port: int = API_SERVER_PORT) -> HostClients:
    """Return the kubeconfigs and the API connections of ``host``.

    Outgoing connections count if they go to ``port`` of ``servers``, incoming ones if they reach the host's API server.
    """
    request = {"servers": sorted(servers), "port": port, "places": PLACES}
    failed = "its connections and kubeconfigs could not be read"
    return host_script.read(ssh, host, "api_clients.read", request, HostClients, failed=failed, timeout=SECONDS)
