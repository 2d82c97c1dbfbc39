"""Read and change the lines that name API servers in a configuration of HAProxy or nginx; all others stay."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.errors import PreflightError
from scaler.model import balancer_config, real_servers
from scaler.model.endpoints import API_SERVER_PORT
from scaler.model.real_servers import ASIDE
from scaler.model.server_lines import parse_server, resolve

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from scaler.model.server_lines import ServerLine

# Also in a string, or in the file of another program.
_ANY_SERVER = re.compile(r"""\bserver\s+(?:[\w.:-]+\s+)?["']?([\w.-]+):(\d+)\b""")


def is_backend(line: str, port: int = API_SERVER_PORT) -> bool:
    """Return whether ``line`` names an API server, which listens at ``port``."""
    parts = parse_server(line.removeprefix(ASIDE))
    return parts is not None and parts["port"] == str(port)


def hosts(text: str, port: int) -> set[str]:
    """Return the names or addresses of all API servers in ``text``, of whichever cluster."""
    if real_servers.is_keepalived(text):
        return {server.address for server in real_servers.parse(text, port)}
    return {server.host for servers in _all_sections(text, port) for server in servers}


def rendered_port(text: str) -> int:
    """Return the port of the API servers in a text that scaler rendered, where they are the first servers."""
    ports = (server.parts["port"] for section in balancer_config.parse(text) for server in section.servers)
    return int(next(ports, API_SERVER_PORT))


def addresses_by_name(text: str) -> dict[str, str]:
    """Return the addresses by name in a text that scaler rendered: nginx has the name in a comment."""
    servers = [server for servers in _all_sections(text, rendered_port(text)) for server in servers]
    return {server.parts["label"] or server.parts["comment"]: server.host for server in servers}


def backends(text: str, known: Mapping[str, str], section: str = "", *, port: int) -> list[str]:
    """Return the active backends in the sections with one of the ``known`` hosts, which are addresses by name.

    If the ``section`` of the masters is given, only sections with the same servers count.
    """
    if real_servers.is_keepalived(text):
        return real_servers.backends(text, known, port)
    lines = text.split("\n")
    servers = [server for servers in _sections(text, known, section, port) for server in servers]
    active = [server for server in servers if not lines[server.at].startswith(ASIDE)]
    return list(dict.fromkeys(resolve(server.host, known) for server in active))


def section_names(text: str, known: Mapping[str, str], port: int) -> set[str]:
    """Return the names of the upstreams or backends that have one of the ``known`` hosts."""
    return {servers[0].section for servers in _sections(text, known, "", port)}


def with_backends(
    text: str,
    known: Mapping[str, str],
    wanted: Mapping[str, str],
    aside: Collection[str] = (),
    section: str = "",
    *,
    port: int,
) -> str:
    """Return ``text`` with exactly the ``wanted`` masters; the addresses in ``aside`` are commented out."""
    if real_servers.is_keepalived(text):
        return real_servers.with_backends(text, known, list(dict.fromkeys(wanted.values())), aside, port)
    _must_be_editable(text, known, section, port)
    lines = [[line] for line in text.split("\n")]
    for servers in _sections(text, known, section, port):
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


def _must_be_editable(text: str, known: Mapping[str, str], section: str, port: int) -> None:
    """Refuse a master without a line of its own, which could not be removed."""
    found = [
        server.at for servers in _sections(text, known, section, port) for server in servers if not server.has_own_line
    ]
    for at, line in enumerate(text.split("\n")):
        named = [] if section or is_backend(line, port) else _ANY_SERVER.findall(line.partition("#")[0])
        found += [at for name, each in named if each == str(port) and resolve(name, known) in known.values()]
    if found:
        raise PreflightError(
            f"line {min(found) + 1} of a load balancer's configuration names a master in a way that scaler cannot edit",
            hint="give each server a line of its own, or use loadbalancer: external",
        )


def _all_sections(text: str, port: int) -> list[list[ServerLine]]:
    """Return the API servers of each section that has some, including those that are set aside."""
    restored = "\n".join(line.removeprefix(ASIDE) for line in text.split("\n"))
    sections = []
    for section in balancer_config.parse(restored):
        servers = [server for server in section.servers if server.parts["port"] == str(port)]
        if servers:
            sections.append(servers)
    return sections


def _sections(text: str, known: Mapping[str, str], section: str, port: int) -> list[list[ServerLine]]:
    """Return the API servers of each section of this cluster."""

    def addresses(servers: list[ServerLine]) -> frozenset[str]:
        return frozenset(resolve(server.host, known) for server in servers)

    sections = _all_sections(text, port)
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
