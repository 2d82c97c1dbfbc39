"""Check the host's routes, and that it reaches the API."""

from __future__ import annotations

import ipaddress
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from scaler.model.endpoints import is_loopback
from scaler.model.findings import Finding, FindingKind
from scaler.model.rejoin import overlaps
from scaler.preflight import Check, NewHost, unmet_unless

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from scaler.model.facts import Reach
    from scaler.model.inventory import Settings

_NETWORK = "check routes and firewalls between the host and the API servers"


def _check_routes(subject: NewHost) -> Iterator[Finding]:
    """Check that the host has no route inside the pod or Service network, unless a running node has it too."""
    if subject.ours:
        return
    for text, network in overlapping(subject.facts.routes, subject.cluster.settings):
        node = _shared_with(subject, text)
        shared = f", as on node {node}: addresses in that route may be unreachable" if node else ""
        yield Finding(
            unmet_unless(bool(node), FindingKind.note),
            "route-overlaps",
            f"its route {text} overlaps the {network}{shared}",
            "remove the route, or change one of the two address ranges",
        )


def of_former_node(subject: NewHost) -> tuple[str, ...]:
    """Return the routes in the pod network that keep the host from becoming a node."""
    if not subject.is_node:
        return ()
    settings = subject.cluster.settings
    routes = dict(overlapping(subject.facts.routes, settings))
    return tuple(text for text in routes if overlaps(text, settings.pod_networks) and not _shared_with(subject, text))


def _shared_with(subject: NewHost, route: str) -> str:
    """Return a node that has ``route`` too, unless it leads to the pods of a node."""
    is_pod_cidr = any(route in node.spec.pod_cidrs for node in subject.state.nodes)
    return "" if is_pod_cidr else subject.site_routes.get(route, "")


def overlapping(routes: Iterable[str], settings: Settings) -> Iterator[tuple[str, str]]:
    """Yield each of ``routes`` inside the pod network or the Service network, and which of the two.

    A wider route does no harm: the routes to pods are more specific.
    """
    kinds = dict.fromkeys(settings.pod_networks, "pod") | dict.fromkeys(settings.service_networks, "Service")
    for cidr, what in kinds.items():
        network = ipaddress.ip_network(cidr)
        for text in routes:
            route = _network(text)
            if (
                route
                and route.prefixlen >= network.prefixlen
                and route.version == network.version
                and route.overlaps(network)
            ):
                yield text, f"{what} network {cidr}"


def _network(text: str) -> ipaddress.IPv4Network | ipaddress.IPv6Network | None:
    try:
        return ipaddress.ip_network(text)
    except ValueError:
        return None


def _check_reach(subject: NewHost) -> Iterator[Finding]:
    """Check that the host reaches the API at a master and, if it needs that, at api_endpoint."""
    endpoint = subject.cluster.settings.api_endpoint
    is_needed = _needs_endpoint(subject)
    direct = [reach for reach in subject.facts.reach if reach.endpoint != endpoint or not is_needed]
    for reach in {reach.endpoint: reach for reach in subject.facts.reach if reach.error}.values():
        if reach.endpoint == endpoint or reach.endpoint in _model_servers(subject):
            yield Finding(
                unmet_unless(not is_needed, FindingKind.note),
                "endpoint-unreachable",
                f"cannot reach the API through {reach.endpoint}: {reach.error}",
                _remedy(subject, reach) if is_needed else "the node uses its own load balancer instead",
            )
    for each in subject.facts.proxied:
        effect = f"that fails: {each.error}" if each.error else "the node would depend on the proxy"
        yield Finding(
            unmet_unless(not each.error, FindingKind.action),
            "api-behind-proxy",
            f"its services connect to {each.target} through the proxy {each.proxy} ({each.source}); {effect}",
            f"add {each.target.rpartition(':')[0]} and the masters to NO_PROXY there, then systemctl daemon-reexec",
        )
    if direct and all(reach.error for reach in direct):
        remedies = {f"{reach.endpoint}: {reach.error}": reach.remedy or _NETWORK for reach in direct}
        yield Finding.unmet(
            "masters-unreachable",
            f"cannot reach any master directly: {'; '.join(remedies)}",
            fix="; ".join(dict.fromkeys(remedies.values())),
        )


def _model_servers(subject: NewHost) -> set[str]:
    """Return HOST:PORT of the servers on other hosts in the kubeconfigs of the worker model."""
    clients = (subject.model.kubelet, subject.model.kube_proxy) if subject.model else ()
    urls = [urlsplit(client.server) for client in clients if client]
    return {url.netloc for url in urls if not is_loopback(url.hostname or "")}


def _needs_endpoint(subject: NewHost) -> bool:
    """Return whether the host depends on ``api_endpoint``; a worker with its own load balancer does not."""
    if subject.becomes != "workers":
        return True
    return bool(_model_servers(subject)) if subject.model else subject.cluster.settings.loadbalancer != "local"


def _remedy(subject: NewHost, failed: Reach) -> str:
    """Return what to do about a server that the host needs, and that may be a lost master."""
    settings = subject.cluster.settings
    remedy = failed.remedy or _NETWORK
    masters = {settings.endpoint_for(master, master=True): master.name for master in subject.cluster.masters}
    others = [reach.endpoint for reach in subject.facts.reach if not reach.error]
    if failed.endpoint in masters and others:
        return f"{remedy}; if {masters[failed.endpoint]} is down: scaler set-endpoint --address {others[0]}"
    return remedy


CHECKS = [Check("routes", _check_routes, of_nodes=True), Check("reach", _check_reach, of_nodes=True)]
