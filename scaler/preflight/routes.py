"""Check that no route of the host overlaps the pod network or the Service network."""

from __future__ import annotations

import ipaddress
from typing import TYPE_CHECKING

from scaler.preflight import Check, Subject, Violation

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from scaler.model.inventory import Settings


def _check(subject: Subject) -> Iterator[Violation]:
    if subject.ours:
        return
    for text, network in overlapping(subject.facts.routes, subject.cluster.settings):
        yield Violation(f"its route {text} overlaps the {network}", "remove the route, or renumber")


def overlapping(routes: Iterable[str], settings: Settings) -> Iterator[tuple[str, str]]:
    """Yield each of ``routes`` inside the pod network or the Service network, and which of the two.

    A wider route does no harm: the routes to pods are more specific.
    """
    for what, cidr in (("pod", settings.pod_cidr), ("Service", settings.service_cidr)):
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


CHECK = Check("routes", _check, of_nodes=True)
