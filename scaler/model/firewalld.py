"""The zones of firewalld on a host, and which packets they accept."""

from __future__ import annotations

import re
from fnmatch import fnmatchcase
from ipaddress import ip_network
from typing import TYPE_CHECKING

from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Iterator

# firewalld takes an IP protocol by its number or its name, and distributions have different names for 4.
_PROTOCOLS = {"ipencap": "4", "ipv4": "4", "112": "vrrp"}


class Zone(Value):
    """A zone; ``open`` are ports like 80-90/tcp and IP protocols, and ``has_rules`` means rich rules that accept."""

    name: str
    accepts: bool = False
    interfaces: tuple[str, ...] = ()
    sources: tuple[str, ...] = ()
    open: tuple[str, ...] = ()
    has_rules: bool = False

    def allows(self, wanted: str) -> bool:
        """Return whether a port like 10250/tcp, or an IP protocol, is open on the host itself."""
        port, _, protocol = wanted.rpartition("/")
        ranges = (re.fullmatch(rf"(\d+)(?:-(\d+))?/{protocol}", each) for each in self.open)
        return (
            self.accepts
            or protocol in {_PROTOCOLS.get(each, each) for each in self.open}
            or any(int(found[1]) <= int(port) <= int(found[2] or found[1]) for found in ranges if found and port)
        )

    def has_source(self, source: str) -> bool:
        """Return whether an address or a whole network is among the zone's sources."""
        if _is_name(source):
            return False
        inner = ip_network(source, strict=False)
        networks = [ip_network(each, strict=False) for each in self.sources if not _is_name(each)]
        return any(outer.overlaps(inner) and outer.prefixlen <= inner.prefixlen for outer in networks)


class Firewalld(Value):
    """The zones now and after the next reload; ``has_policies`` means policies or direct rules of the operator."""

    running: bool = True
    default_zone: str = "public"
    nftables: bool = True
    has_policies: bool = False
    runtime: tuple[Zone, ...] = ()
    permanent: tuple[Zone, ...] = ()

    def zones_of(self, source: str, interface: str) -> Iterator[Zone]:
        """Yield the zone of packets from ``source`` that arrive at ``interface``: now, and after a reload."""
        # NetworkManager assigns interfaces to zones at runtime only.
        named = (zone.name for zone in (*self.runtime, *self.permanent) if _has_interface(zone, interface))
        name = next(named, self.default_zone)
        for zones in filter(None, (self.runtime, self.permanent)):
            by_source = sorted((zone for zone in zones if zone.has_source(source)), key=lambda zone: not zone.accepts)
            yield next(iter([*by_source, *(zone for zone in zones if zone.name == name)]), Zone(name=name))

    def may_accept_more(self, zone: Zone) -> bool:
        """Return whether settings that scaler does not follow may accept what ``zone`` rejects."""
        named = any(_is_name(source) for each in (*self.runtime, *self.permanent) for source in each.sources)
        return self.has_policies or zone.has_rules or named

    def command(self, zone: str, options: str) -> str:
        """Return the command that changes ``zone`` now and permanently."""
        if not self.running:
            return f"firewall-offline-cmd --zone={zone} {options}"
        return f"firewall-cmd --permanent --zone={zone} {options} && firewall-cmd --reload"


def _has_interface(zone: Zone, interface: str) -> bool:
    return any(fnmatchcase(interface, each.replace("+", "*")) for each in zone.interfaces)


def _is_name(source: str) -> bool:
    """Return whether a source is no address or network, but an ipset, a MAC or a DNS name."""
    try:
        ip_network(source, strict=False)
    except ValueError:
        return True
    return False
