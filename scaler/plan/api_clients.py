"""Find the kubelets and kube-proxies that use one master's own API server instead of the cluster's endpoint."""

from __future__ import annotations

from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from scaler.model.status import ApiClient

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster


def own_servers(cluster: Cluster, host: str = "") -> dict[str, str]:
    """Return the name of the master for each host name and address of a master's own API server.

    Leave out ``host``, whose components may use its own API server, and the name or address of the cluster's endpoint.
    """
    named = {name: master.name for master in cluster.masters for name in sorted(master.aliases)}
    return {name: master for name, master in named.items() if master != host and name != cluster.settings.api_host}


def server_name(server: str) -> str:
    """Return the host name or address in the URL of an API server; empty if ``server`` is no URL."""
    try:
        return urlsplit(server).hostname or ""
    except ValueError:
        return ""


def of_one_master(cluster: Cluster, host: str, kubeconfigs: dict[str, tuple[str, str]]) -> list[ApiClient]:
    """Return the components of ``host`` that depend on one other master.

    ``kubeconfigs`` has the file and the server of each component.
    """
    masters = own_servers(cluster, host)
    return [
        ApiClient(host=host, component=component, file=file, server=server, master=masters[server_name(server)])
        for component, (file, server) in kubeconfigs.items()
        if server_name(server) in masters
    ]
