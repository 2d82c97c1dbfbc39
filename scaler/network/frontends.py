"""Find where an HAProxy or nginx accepts the connections that it sends to the API servers."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

from scaler.model import balancer_config

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

_ADDRESS = re.compile(r"(?:(?:ipv|tcp)[46]?@)?(?:(?P<host>[\w.:*\[\]-]*):)?(?P<port>\d{1,5})(?:-\d+)?", re.ASCII)
# A plain request gets no response there.
_NOT_FOR_PROBES = {"accept-proxy", "proxy_protocol", "udp", "quic"}
_PORTS = range(1, 65536)
ANY_IPV4, ANY_IPV6 = "0.0.0.0", "::"  # noqa: S104 - addresses in other programs' files


class Frontend(NamedTuple):
    """An address or name, and a port, at which a load balancer listens."""

    address: str
    port: int


def find(text: str, sections: Collection[str]) -> list[Frontend]:
    """Return the frontends of the upstreams or backends called ``sections``; ``text`` has all files of the program.

    Frontends that depend on a variable, and Unix sockets, are left out.
    """
    frontends: list[Frontend] = []
    for section in balancer_config.parse(text):
        if not section.targets.isdisjoint(sections):
            for arguments in section.binds:
                frontends += _parse_bind(arguments)
    return list(dict.fromkeys(frontends))


def _parse_bind(arguments: list[str]) -> Iterator[Frontend]:
    if not arguments or _NOT_FOR_PROBES.intersection(arguments):
        return
    for address in arguments[0].split(","):
        match = _ADDRESS.fullmatch(address)
        if match and int(match["port"]) in _PORTS:
            host = (match["host"] or "").strip("[]*")
            wildcard = ANY_IPV6 if "6@" in address else ANY_IPV4
            yield Frontend(host or wildcard, int(match["port"]))
