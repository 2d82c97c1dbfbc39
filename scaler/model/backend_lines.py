"""Read and change the lines that name API servers in a configuration of HAProxy or nginx; all others stay."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.errors import PreflightError
from scaler.model import balancer_config, real_servers
from scaler.model.real_servers import ASIDE
from scaler.model.server_lines import parse_server, resolve

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from scaler.model.server_lines import ServerLine

_PORT = "6443"
# Also in a string, or in the file of another program.
_ANY_SERVER = re.compile(rf"""\bserver\s+(?:[\w.:-]+\s+)?["']?([\w.-]+):{_PORT}\b""")


def is_backend(line: str) -> bool:
    """Return whether ``line`` names an API server."""
    parts = parse_server(line.removeprefix(ASIDE))
    return parts is not None and parts["port"] == _PORT


def hosts(text: str) -> set[str]:
    """Return the names or addresses of all API servers in ``text``, of whichever cluster."""
    if real_servers.is_keepalived(text):
        return {server.address for server in real_servers.parse(text)}
    return {server.host for servers in _all_sections(text) for server in servers}


def addresses_by_name(text: str) -> dict[str, str]:
    """Return the addresses by name in a text that scaler rendered: nginx has the name in a comment."""
    servers = [server for servers in _all_sections(text) for server in servers]
    return {server.parts["label"] or server.parts["comment"]: server.host for server in servers}


def backends(text: str, known: Mapping[str, str], section: str = "") -> list[str]:
    """Return the active backends in the sections with one of the ``known`` hosts, which are addresses by name.

    If the ``section`` of the masters is given, only sections with the same servers count.
    """
    if real_servers.is_keepalived(text):
        return real_servers.backends(text, known)
    lines = text.split("\n")
    servers = [server for servers in _sections(text, known, section) for server in servers]
    active = [server for server in servers if not lines[server.at].startswith(ASIDE)]
    return list(dict.fromkeys(resolve(server.host, known) for server in active))


def section_names(text: str, known: Mapping[str, str]) -> set[str]:
    """Return the names of the upstreams or backends that have one of the ``known`` hosts."""
    return {servers[0].section for servers in _sections(text, known, "")}


def with_backends(
    text: str, known: Mapping[str, str], wanted: Mapping[str, str], aside: Collection[str] = (), section: str = ""
) -> str:
    """Return ``text`` with exactly the ``wanted`` masters; the addresses in ``aside`` are commented out."""
    if real_servers.is_keepalived(text):
        return real_servers.with_backends(text, known, list(dict.fromkeys(wanted.values())), aside)
    _must_be_editable(text, known, section)
    lines = [[line] for line in text.split("\n")]
    for servers in _sections(text, known, section):
        addresses = {server: resolve(server.host, {**wanted, **known}) for server in servers}
        for server, address in addresses.items():
            lines[server.at] = [ASIDE * (address in aside) + server.text] if address in wanted.values() else []
        pattern = min(servers, key=lambda server: server.is_backup or server.is_disabled)
        labels = {server.parts["label"] for server, address in addresses.items() if address in wanted.values()}
        for name, address in wanted.items():
            if address not in {*addresses.values(), *aside}:
                label = f"{name}-{address}" if name in labels else name
                lines[servers[-1].at].append(pattern.text_for(known, name, label, address))
    return "\n".join(line for each in lines for line in each)


def _must_be_editable(text: str, known: Mapping[str, str], section: str) -> None:
    """Refuse a master without a line of its own, which could not be removed."""
    found = [server.at for servers in _sections(text, known, section) for server in servers if not server.has_own_line]
    for at, line in enumerate(text.split("\n")):
        names = [] if section or is_backend(line) else _ANY_SERVER.findall(line.partition("#")[0])
        found += [at for name in names if resolve(name, known) in known.values()]
    if found:
        raise PreflightError(
            f"line {min(found) + 1} of a load balancer's configuration names a master in a way that scaler cannot edit",
            hint="give each server a line of its own, or use loadbalancer: external",
        )


def _all_sections(text: str) -> list[list[ServerLine]]:
    """Return the API servers of each section that has some, including those that are set aside."""
    restored = "\n".join(line.removeprefix(ASIDE) for line in text.split("\n"))
    sections = []
    for section in balancer_config.parse(restored):
        servers = [server for server in section.servers if server.parts["port"] == _PORT]
        if servers:
            sections.append(servers)
    return sections


def _sections(text: str, known: Mapping[str, str], section: str) -> list[list[ServerLine]]:
    """Return the API servers of each section of this cluster."""

    def addresses(servers: list[ServerLine]) -> frozenset[str]:
        return frozenset(resolve(server.host, known) for server in servers)

    sections = _all_sections(text)
    if section:
        ours = {addresses(servers) for servers in sections if servers[0].section == section}
    else:
        ours = {each for each in map(addresses, sections) if not each.isdisjoint(known.values())}
    if len(ours) > 1:
        raise PreflightError(
            f"a load balancer has different lists of masters: {'; '.join(sorted(', '.join(sorted(e)) for e in ours))}",
            hint="make them equal, or use loadbalancer: external",
        )
    return [servers for servers in sections if addresses(servers) in ours]
