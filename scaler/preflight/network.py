"""Check that the host can join the cluster's network: kernel, subnet, MTU, and the CNI driver's own requirements."""

from __future__ import annotations

import ipaddress
from typing import TYPE_CHECKING

from scaler.drivers import cni
from scaler.model.network import on_one_subnet, overlapping
from scaler.preflight import Check, Subject, Violation
from scaler.preflight.needs import lacking

if TYPE_CHECKING:
    from collections.abc import Iterator

# With more nodes than this, a message has their number instead of their names.
_NAMED = 5


def _check(subject: Subject) -> Iterator[Violation]:
    network, nodes = subject.network, subject.state.nodes
    for why in network.refusals:
        yield Violation(why, "correct the inventory, or the network's configuration")
    yield from lacking(subject, network.needs)
    driver = cni.of(subject.cluster.settings.cni)
    for item in driver.violations(network, subject.host, subject.facts, nodes):
        yield Violation(item.message, item.remedy, item.warning)
    yield from _pools(subject)
    yield from _subnets(subject)
    yield from _mtu(subject)


def _pools(subject: Subject) -> Iterator[Violation]:
    """Warn where pods may get addresses that are in use; the check ``routes`` refuses routes inside pod_cidr."""
    settings, cidrs = subject.cluster.settings, subject.network.cidrs
    for cidr in overlapping(cidrs, settings.service_cidr):
        yield Violation(
            f"the network's pods {cidr} overlap service_cidr {settings.service_cidr}",
            "renumber one of them",
            warning=True,
        )
    own = {*overlapping(cidrs, settings.pod_cidr)}
    for cidr in cidrs:
        if cidr not in own:
            yield Violation(
                f"the network's pods are {cidr}, outside pod_cidr {settings.pod_cidr}, which kube-proxy goes by",
                "correct pod_cidr",
                warning=True,
            )
        if subject.ours or cidr == settings.pod_cidr:
            continue
        for route in subject.facts.routes:
            if "/" in route and cidr in overlapping([cidr], route) and ipaddress.ip_network(route).prefixlen:
                # Only a warning, since the existing nodes may have this route, too: for example 10.0.0.0/8 for a whole
                # site, with the pods' range in it.
                yield Violation(
                    f"its route {route} overlaps the network's pods {cidr}",
                    "remove the route, or renumber",
                    warning=True,
                )


def _sides(subject: Subject) -> tuple[list[str], list[str]]:
    """Return the nodes in the host's own subnet, and those outside; none where its subnet is not known."""
    own = subject.facts.with_prefix(subject.host.address)
    if "/" not in own:
        return [], []
    name = subject.host.name
    addresses = {node.name: node.internal_ip for node in subject.state.nodes if node.name != name}
    addresses |= {n: item.partition("/")[0] for n, item in subject.network.subnets.items() if n != name}
    return on_one_subnet(own, addresses)


def _subnets(subject: Subject) -> Iterator[Violation]:
    network, own = subject.network, subject.facts.with_prefix(subject.host.address)
    inside, outside = _sides(subject)
    if network.one_link and outside:
        yield Violation(
            f"{_are(outside)} not in its subnet {own}, and {network.way} needs all nodes on one link",
            "choose a host of that network, or another way for the pods",
        )
    elif network.tunnels == "across subnets" and outside:
        yield Violation(
            f"it will tunnel to {_named(outside)}, outside its subnet {own}, and not to {len(inside)} nodes inside",
            warning=True,
        )


def _mtu(subject: Subject) -> Iterator[Violation]:
    network, link = subject.network, subject.facts.link_of(subject.host.address)
    tunnels = network.tunnels != "across subnets" or _sides(subject)[1]
    overhead = network.overhead if tunnels else 0
    if link and network.mtu and network.mtu + overhead > link.mtu:
        tunnel = f" and {overhead} bytes of tunnel" if overhead else ""
        yield Violation(
            f"pods have an MTU of {network.mtu}{tunnel}, and {link.name} has {link.mtu}: full packets would be lost",
            f"raise the MTU of {link.name}, or lower that of the network",
        )


def _named(names: list[str]) -> str:
    return ", ".join(names) if len(names) <= _NAMED else f"{len(names)} nodes"


def _are(names: list[str]) -> str:
    return f"{_named(names)} {'is' if len(names) == 1 else 'are'}"


CHECK = Check("network", _check, of_nodes=True)
