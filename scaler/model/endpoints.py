"""Hosts and ports as URLs and Kubernetes write them."""

from __future__ import annotations

from ipaddress import ip_address
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable


def join_host_port(host: str, port: int | str) -> str:
    """Return HOST:PORT, with an IPv6 address in brackets."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def split_host_port(endpoint: str) -> tuple[str, int]:
    """Return the host, without brackets, and the port of HOST:PORT."""
    host, _, port = endpoint.rpartition(":")
    return host.strip("[]"), int(port)


def is_loopback(host: str) -> bool:
    """Return whether ``host``, a name or an address, is the host itself."""
    try:
        return ip_address(host).is_loopback if host.startswith("127.") or ":" in host else host == "localhost"
    except ValueError:
        return False


def routable_ipv6(addresses: Iterable[str]) -> str:
    """Return the shortest IPv6 address that other hosts can reach (temporary ones are long); empty if there is none."""
    parsed = [ip_address(each.partition("/")[0]) for each in addresses if ":" in each]
    return min((str(each) for each in parsed if not (each.is_link_local or each.is_loopback)), key=len, default="")
