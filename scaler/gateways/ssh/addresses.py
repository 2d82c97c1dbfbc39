"""Read the addresses of a host and their interfaces from ``ip -o``; that of CentOS 7 has no JSON output."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.errors import PreflightError, ScalerError
from scaler.model.endpoints import routable_ipv6

if TYPE_CHECKING:
    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Host

# Interface, address, prefix length, and scope with flags.
_LINE = re.compile(r"(?m)^\d+: (\S+)\s+inet6? ([\da-f.:]+)(?: peer [^/\s]+)?(/\d+)? (.*)")
_UNSTABLE = {"temporary", "deprecated", "dadfailed"}


def _read(ssh: Ssh, host: Host) -> list[tuple[str, str, str, str]]:
    result = ssh.run(host, ["ip", "-o", "address", "show"])
    if result.status != 0:
        raise ScalerError(f"{host.name}: ip does not list its addresses: {result.err.strip()}")
    return _LINE.findall(result.out)


def interfaces(ssh: Ssh, host: Host) -> dict[str, str]:
    """Return the interface of each address that ``host`` has."""
    return {address: interface for interface, address, _, _ in _read(ssh, host)}


def node_ip6(ssh: Ssh, host: Host, near: str = "") -> str:
    """Return the IPv6 address for the node on ``host``; raises PreflightError if the host has none.

    Without ``node_ip6`` in the inventory, it is one of the interface with the host's IPv4 address, preferably in the
    subnet of ``near``.
    """
    found = [each for each in _read(ssh, host) if _UNSTABLE.isdisjoint(each[3].split()) or each[1] == host.address]
    links = {address: interface for interface, address, _, _ in found}
    beside = (address + prefix for interface, address, prefix, _ in found if interface == links.get(host.address))
    chosen = host.node_ip6 or routable_ipv6(beside, near)
    if chosen not in links:
        what = f"its node_ip6 {chosen}" if chosen else f"an IPv6 address on the interface with {host.address}"
        raise PreflightError(
            f"{host.name}: the cluster is dual-stack, and the host lacks {what}",
            hint=f"give {host.name} a permanent IPv6 address, or set node_ip6 in the inventory to one that it has",
        )
    return chosen


def interface_of(ssh: Ssh, host: Host, address: str) -> str:
    """Return the interface that has ``address``; raises ScalerError if none has."""
    found = interfaces(ssh, host).get(address)
    if found is None:
        raise ScalerError(f"{host.name}: no interface has {address}", hint="correct its node_ip or ansible_host")
    return found
