"""Read the addresses of a host and their interfaces from ``ip -o``; that of CentOS 7 has no JSON output."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.errors import PreflightError, ScalerError
from scaler.host.interfaces import SERVICE_INTERFACES
from scaler.model.endpoints import first_ipv6, ranked_ipv6

if TYPE_CHECKING:
    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host

# Interface, address, prefix length, and scope with flags.
_LINE = re.compile(r"(?m)^\d+: (\S+)\s+inet6? ([\da-f.:]+)(?: peer [^/\s]+)?(/\d+)? (.*)")
_UNSTABLE = {"temporary", "deprecated", "dadfailed"}


def _read(ssh: Ssh, host: Host) -> list[tuple[str, str, str, str]]:
    result = ssh.run(host, ["ip", "-o", "address", "show"])
    if result.status != 0:
        raise ScalerError(f"{host.name}: ip does not list its addresses: {result.err.strip()}")
    return [row for row in _LINE.findall(result.out) if row[0] not in SERVICE_INTERFACES]


def interfaces(ssh: Ssh, host: Host) -> dict[str, str]:
    """Return the interface of each address that ``host`` has, without the addresses of Services."""
    return {address: interface for interface, address, _, _ in _read(ssh, host)}


def holds(ssh: Ssh, host: Host, vip: str) -> bool:
    """Return whether ``host`` is the holder of ``vip``; a former holder may still have it on its loopback interface."""
    return any(address == vip and interface != "lo" for interface, address, _, _ in _read(ssh, host))


def ipv6_addresses(ssh: Ssh, host: Host, near: str = "") -> list[str]:
    """Return the IPv6 addresses that the node on ``host`` can use; the best is first.

    That is its ``node_ip6``, or those of the interface with its IPv4 address, preferably in the subnet of ``near``.
    """
    found = [each for each in _read(ssh, host) if _UNSTABLE.isdisjoint(each[3].split()) or each[1] == host.address]
    links = {address: interface for interface, address, _, _ in found}
    if host.node_ip6:
        return [host.node_ip6] if host.node_ip6 in links else []
    return ranked_ipv6((address + bits for link, address, bits, _ in found if link == links.get(host.address)), near)


def node_ip6(ssh: Ssh, host: Host, near: str = "") -> str:
    """Return the first of ``ipv6_addresses``; raises PreflightError if there is none."""
    if not (chosen := first_ipv6(ipv6_addresses(ssh, host, near))):
        what = f"its node_ip6 {host.node_ip6}" if host.node_ip6 else f"an IPv6 address beside {host.address}"
        raise PreflightError(
            f"{host.name}: the cluster is dual-stack, and the host lacks {what}",
            hint=f"give {host.name} a permanent IPv6 address, or set node_ip6 in the inventory to one that it has",
        )
    return chosen


def accept_ra_sysctls(ssh: Ssh, host: Host) -> list[str]:
    """Return the sysctls that must be 2, or ``host`` loses its routes from router advertisements when it forwards."""
    routes = ssh.run(host, ["ip", "-6", "route", "show", "proto", "ra"]).out
    names = [f"net/ipv6/conf/{link}/accept_ra" for link in sorted(set(re.findall(r"\bdev ([\w.-]+)", routes)))]
    # With 0, a network manager handles the advertisements in place of the kernel.
    return [name for name in names if ssh.run(host, ["cat", f"/proc/sys/{name}"]).out.strip() in {"1", "2"}]


def interface_of(ssh: Ssh, host: Host, address: str) -> str:
    """Return the interface that has ``address``; raises ScalerError if none has."""
    found = interfaces(ssh, host).get(address)
    if found is None:
        raise ScalerError(f"{host.name}: no interface has {address}", hint="correct its node_ip or ansible_host")
    return found
