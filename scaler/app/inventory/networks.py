"""Compare the networks of an inventory with its hosts."""

from __future__ import annotations

from ipaddress import ip_address, ip_network
from typing import TYPE_CHECKING

from scaler.drivers import cni
from scaler.gateways.inventory.ignored import some
from scaler.model.names import is_address
from scaler.plan.pod_cidrs import count_free

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.inventory import Cluster


def warnings(cluster: Cluster) -> Iterator[str]:
    """Yield a warning for each overlap, for mixed address families, and for too few pod CIDRs."""
    settings = cluster.settings
    pods, services = ip_network(settings.pod_cidr), ip_network(settings.service_cidr)
    written = {name: host.address for name, host in cluster.hosts().items()} | {"api_endpoint": settings.api_host}
    addresses = {name: ip_address(text) for name, text in written.items() if is_address(text)}
    for variable, network in (("pod_cidr", pods), ("service_cidr", services)):
        if inside := [f"{name} ({address})" for name, address in addresses.items() if address in network]:
            yield f"{variable} {network} contains the address of {some(inside)}; use a network that no host is in"

    family = f"IPv{services.version}"
    if pods.version != services.version:
        yield f"pod_cidr {pods} is IPv{pods.version}, but service_cidr {services} is {family}; use one address family"
    masters = cluster.masters if settings.masters_are_nodes else ()
    nodes = {host.name for host in (*masters, *cluster.workers, *cluster.waiting())}
    if others := [
        f"{name} ({ip})" for name, ip in addresses.items() if name in nodes and ip.version != services.version
    ]:
        yield f"{some(others)}: the cluster uses {family}; set node_ip to an {family} address"

    # The controller manager of an adopted cluster may allocate no pod CIDRs.
    allocated = not settings.masters_from_reference or cni.driver_for(settings.cni).needs_pod_cidr
    if allocated and (room := count_free(settings.pod_cidr, settings.pod_cidr_node_mask, ())) < len(nodes):
        yield (
            f"pod_cidr {pods} has {room} pod CIDRs (/{settings.pod_cidr_node_mask}) for {len(nodes)} hosts, including "
            "those on standby; more nodes need a larger pod_cidr or a higher pod_cidr_node_mask"
        )
