"""Choose another way to the API while the server in scaler's kubeconfig does not answer.

That happens only while the nodes have an API. If their load balancer is down, they all appear to be lost, and no
command may act on that.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from scaler.clients.kube.errors import NotReadyError, TunnelError
from scaler.clients.parallel import catch_error
from scaler.errors import InputError, UnreachableError
from scaler.install.reference import stored
from scaler.inventory import api_endpoint
from scaler.model.endpoints import is_loopback
from scaler.model.plans.endpoint import find_owner

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from scaler.clients.kube import Kube
    from scaler.model.inventory import Cluster

_SECONDS = 5.0


def other_server(kube: Kube, cluster: Cluster) -> str:
    """Return HOST:PORT to use in place of the kubeconfig's server; empty if that serves, or no other may be used."""
    if not cluster.masters[1:] and not cluster.loadbalancers:
        return ""
    error = catch_error(kube.within(_SECONDS).must_be_ready)
    if isinstance(error, TunnelError) or not isinstance(error, UnreachableError | NotReadyError):
        return ""
    return choose_server(kube, cluster)


def choose_server(kube: Kube, cluster: Cluster, without: Collection[str] = ()) -> str:
    """Return a ready server that the nodes use too, other than the kubeconfig's and the masters ``without``."""
    servers = _master_servers(cluster, without) if _nodes_use_all_masters(cluster) else [cluster.settings.api_endpoint]
    failed = api_endpoint.server_of(cluster.settings.admin_kubeconfig)
    return _first_ready(kube, (server for server in servers if server != failed))


def lost_endpoint_hint(kube: Kube, cluster: Cluster) -> str:
    """Return the next step if the endpoint of the nodes is one host, and another master serves; else an empty text."""
    settings = cluster.settings
    owner = find_owner(list(cluster.control_plane.values()), settings.api_host, ())
    if not owner or _nodes_use_all_masters(cluster):
        return ""
    server = _first_ready(kube, _master_servers(cluster, [owner]))
    return server and f"the nodes depend on {owner}: bring it back, or run: scaler set-endpoint --address {server}"


def _nodes_use_all_masters(cluster: Cluster) -> bool:
    """Return whether each node has a load balancer of its own; scaler may be unable to edit it, as in a static pod."""
    settings = cluster.settings
    if settings.worker_model and not settings.balancer_on_each_node:
        with suppress(InputError):
            return is_loopback(urlsplit(stored.read(settings.worker_model).kubelet.server).hostname or "")
    return settings.balancer_on_each_node


def _master_servers(cluster: Cluster, without: Collection[str]) -> list[str]:
    return [cluster.settings.endpoint_for(host, master=True) for host in cluster.masters if host.name not in without]


def _first_ready(kube: Kube, servers: Iterable[str]) -> str:
    return next((server for server in servers if not catch_error(kube.at(server).within(_SECONDS).must_be_ready)), "")
