"""Hosts and ports as URLs and Kubernetes write them."""

from __future__ import annotations

from ipaddress import ip_address, ip_interface, ip_network
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

# The default of kube-apiserver; api_server_port has the port of a cluster.
API_SERVER_PORT = 6443


def join_host_port(host: str, port: int | str) -> str:
    """Return HOST:PORT, with an IPv6 address in brackets."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def split_host_port(endpoint: str) -> tuple[str, int]:
    """Return the host, without brackets, and the port of HOST:PORT."""
    host, _, port = endpoint.rpartition(":")
    return host.strip("[]"), int(port)


def is_ip(text: str) -> bool:
    """Return whether ``text`` is a valid IP address."""
    try:
        ip_address(text)
    except ValueError:
        return False
    return True


def is_loopback(host: str) -> bool:
    """Return whether ``host``, a name or an address, is the host itself."""
    try:
        return ip_address(host).is_loopback if host.startswith("127.") or ":" in host else host == "localhost"
    except ValueError:
        return False


def split_pair(text: str) -> tuple[str, ...]:
    """Return the networks or addresses in ``text``, which has none, one, or a pair with a comma; IPv4 is first."""
    return tuple(sorted(filter(None, text.split(",")), key=lambda each: ":" in each))


def first_ipv6(values: Iterable[str]) -> str:
    """Return the first IPv6 network or address in ``values``; empty if there is none."""
    return next((each for each in values if ":" in each), "")


def by_family(keys: Iterable[str], values: Sequence[str]) -> dict[str, str]:
    """Return for each address or network in ``keys`` the first of ``values`` in its family, or an empty string."""
    return {key: next((each for each in values if (":" in each) == (":" in key)), "") for key in keys if key}


def routable_ipv6(addresses: Iterable[str], near: str = "") -> str:
    """Return the first of ``ranked_ipv6``; empty if there is none."""
    return first_ipv6(ranked_ipv6(addresses, near))


def ranked_ipv6(addresses: Iterable[str], near: str = "") -> list[str]:
    """Return those of ``addresses``, which have prefix lengths, that a node can use for IPv6; the best is first.

    An address in the subnet of ``near``, another node's address, is preferred. One with /128 may be a VIP, and a long
    one may be generated, so these are chosen last.
    """
    ranked = []
    for each in (ip_interface(text) for text in addresses if ":" in text):
        single = each.network.num_addresses == 1
        # DHCPv6 also assigns /128.
        subnet = ip_network((each.ip, 64), strict=False) if single else each.network
        if not (each.ip.is_link_local or each.ip.is_loopback):
            ranked.append((not (near and ip_address(near) in subnet), single, len(str(each.ip)), str(each.ip)))
    return [each[-1] for each in sorted(ranked)]
