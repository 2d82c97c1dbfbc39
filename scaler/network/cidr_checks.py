"""Check the networks of an inventory, and compare them with its hosts."""

from __future__ import annotations

from ipaddress import ip_address, ip_network
from typing import TYPE_CHECKING

from scaler.errors import InputError
from scaler.inventory.ignored import some
from scaler.model import versions
from scaler.model.findings import Finding
from scaler.model.inventory import NODE_MASKS
from scaler.model.names import is_address
from scaler.network import cni
from scaler.network.pod_cidrs import count_free

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.inventory import Cluster, Settings

# Limits of the controller manager and the API server for IPv6.
_NODE_BITS, _SERVICE_PREFIX = 16, 108


def must_be_supported(cluster: Cluster) -> None:
    """Raise the first of ``mistakes``."""
    for error in mistakes(cluster):
        raise error


def mistakes(cluster: Cluster) -> list[InputError]:
    """Return why scaler cannot build a cluster with these address families; an adopted cluster already runs."""
    return [] if cluster.settings.adopted else [InputError(text, hint=hint) for text, hint in _family_errors(cluster)]


def _family_errors(cluster: Cluster) -> Iterator[tuple[str, str]]:
    settings = cluster.settings
    pair = "like pod_cidr: 10.244.0.0/16,fd00:10:244::/56 and service_cidr: 10.96.0.0/16,fd00:10:96::/112"
    for name, value in (("pod_cidr", settings.pod_cidr), ("service_cidr", settings.service_cidr)):
        if ":" in value.split(",")[0]:
            kind = "clusters with IPv6 first" if "," in value else "IPv6-only clusters"
            yield f"{name} is {value}: {kind} are not supported", f"use IPv4, or pairs with IPv4 first, {pair}"
            return
    if len(settings.pod_networks) != len(settings.service_networks):
        yield "only one of pod_cidr and service_cidr is a pair", f"a dual-stack cluster needs two pairs, {pair}"
        return
    addresses = {name: host.address for name, host in cluster.control_plane.items()}
    if ipv6 := [
        f"{name} ({ip})" for name, ip in (addresses | {"api_endpoint": settings.api_host}).items() if ":" in ip
    ]:
        yield (
            f"{some(ipv6)}: etcd, the API endpoint and load balancers need IPv4 addresses",
            "use IPv4 in api_endpoint and node_ip; the IPv6 address of a dual-stack node is its node_ip6",
        )
    if settings.dual_stack:
        yield from _dual_stack_errors(settings)


def _dual_stack_errors(settings: Settings) -> Iterator[tuple[str, str]]:
    pods, services = ip_network(settings.pod_networks[-1]), ip_network(settings.service_networks[-1])
    if versions.minor(settings.kubernetes_version) < (1, 21):
        yield f"dual-stack is alpha in Kubernetes {settings.kubernetes_version}", "use 1.21 or newer, or only IPv4"
    if (mask := settings.pod_cidr_node_mask_ipv6) - pods.prefixlen > _NODE_BITS:
        yield (
            f"pod_cidr {pods} is too large for the controller manager with pod_cidr_node_mask_ipv6 {mask}",
            f"use a network of /{mask - _NODE_BITS} or smaller",
        )
    if services.prefixlen < _SERVICE_PREFIX:
        yield f"service_cidr {services} is too large", f"use a network of /{_SERVICE_PREFIX} or smaller"
    if ":" in settings.cluster_dns:
        yield f"cluster_dns {settings.cluster_dns} is IPv6", f"use an address in {settings.service_networks[0]}"


def warnings(cluster: Cluster) -> Iterator[Finding]:
    """Yield a warning for each overlap, for mixed address families, and for too few pod CIDRs."""
    settings = cluster.settings
    pods, services = ip_network(settings.pod_networks[0]), ip_network(settings.service_networks[0])
    written = {name: host.address for name, host in cluster.hosts().items()} | {"api_endpoint": settings.api_host}
    addresses = {name: ip_address(text) for name, text in written.items() if is_address(text)}
    every = [*addresses.items(), *((name, ip_address(h.node_ip6)) for name, h in cluster.hosts().items() if h.node_ip6)]
    for variable, networks in (("pod_cidr", settings.pod_networks), ("service_cidr", settings.service_networks)):
        for network in map(ip_network, networks):
            if inside := [f"{name} ({address})" for name, address in every if address in network]:
                message = f"{variable} {network} contains the address of {some(inside)}"
                yield Finding.action("network-has-hosts", message, fix="use a network that no host is in")

    family = f"IPv{services.version}"
    if pods.version != services.version:
        message = f"pod_cidr {pods} is IPv{pods.version}, but service_cidr {services} is {family}"
        yield Finding.action("networks-of-two-families", message, fix="use one address family")
    masters = cluster.masters if settings.masters_are_nodes else ()
    nodes = {host.name for host in (*masters, *cluster.workers, *cluster.waiting())}
    if others := [
        f"{name} ({ip})" for name, ip in addresses.items() if name in nodes and ip.version != services.version
    ]:
        message = f"{some(others)}: the cluster uses {family}"
        yield Finding.action("host-of-other-family", message, fix=f"set node_ip to an {family} address")

    # The controller manager of an adopted cluster may allocate no pod CIDRs.
    allocated = not settings.masters_from_reference or cni.driver_for(settings.cni).needs_pod_cidr
    for variable, (cidr, mask) in zip(NODE_MASKS, settings.node_masks.items(), strict=False):
        if allocated and (room := count_free(cidr, mask, ())) < max(len(nodes), 2):
            yield Finding.action(
                "too-few-pod-cidrs",
                f"pod_cidr {cidr} has room for only {room} of /{mask}, and the inventory's hosts need {len(nodes)}, "
                "including those on standby",
                fix=f"more nodes need a larger pod_cidr or a higher {variable}",
            )
