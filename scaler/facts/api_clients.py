"""Read the connections and kubeconfigs of a host that lead to API servers, with one command that changes nothing."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.drivers.lb import API_SERVER_PORT
from scaler.facts.credentials import OF_NODES, OF_OTHERS
from scaler.gateways.ssh import host_script
from scaler.model.api_clients import HostClients

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Host

SECONDS = 20.0
# ~ is the home directory of any user.
PLACES = (*OF_NODES, "/var/lib/kubelet/*config", "~/.kube", "~/*kubeconfig*", "~/*.conf", *OF_OTHERS)


def inspect(ssh: Ssh, host: Host, servers: Iterable[str], port: int = API_SERVER_PORT) -> HostClients:
    """Return the kubeconfigs on ``host``, its connections to ``port`` of ``servers``, and those to its API server."""
    request = {"servers": sorted(servers), "port": port, "places": PLACES}
    failed = "its connections and kubeconfigs could not be read"
    return host_script.read(ssh, host, "api_clients.read", request, HostClients, failed=failed, timeout=SECONDS)
