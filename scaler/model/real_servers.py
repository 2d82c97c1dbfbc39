"""Read and change the ``real_server`` blocks of Keepalived that name API servers; every other byte stays."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

from scaler.errors import PreflightError

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping

ASIDE = "# set aside by scaler: "
_VIRTUAL_SERVER = re.compile(r"(?m)^\s*virtual_server\s+(\S+)")
_REAL_SERVER = re.compile(r"\breal_server\s+([\w.:-]+)\s+(\d+)\b")
_COMMENT = re.compile(r"(^|\s)[#!].*")
_DIRECT_RETURN = re.compile(r"\b(lb_kind|lvs_method)\s+(DR|TUN)\b")


class RealServer(NamedTuple):
    """The block of ``address`` in the lines from ``start`` to before ``end``, in the virtual server at ``vip``."""

    vip: str
    section: int
    address: str
    start: int
    end: int
    is_aside: bool


def is_keepalived(text: str) -> bool:
    """Return whether ``text`` is a configuration of Keepalived that balances connections itself."""
    return bool(_VIRTUAL_SERVER.search(text))


def parse(text: str, port: int) -> Iterator[RealServer]:
    """Yield each server at ``port``; raises PreflightError for a block that shares a line with other statements."""
    written = text.split("\n")
    lines = [_COMMENT.sub("", line.removeprefix(ASIDE)).strip() for line in written]
    vip, section = "", 0
    for start, line in enumerate(lines):
        if virtual := _VIRTUAL_SERVER.match(line):
            vip, section = virtual[1], start
        if server := next((each for each in _REAL_SERVER.finditer(line) if each[2] == str(port)), None):
            end = _end_of_block(lines, start) if server.start() == 0 else None
            if end is None:
                raise PreflightError(
                    f"line {start + 1} of Keepalived's configuration names a master in a way that scaler cannot edit",
                    hint="give each real_server block lines of its own, or use loadbalancer: external",
                )
            yield RealServer(vip, section, server[1], start, end, written[start].startswith(ASIDE))


def _end_of_block(lines: list[str], start: int) -> int | None:
    """Return the line after the block that begins at ``start``; None unless it ends with a line."""
    depth, is_open = 0, False
    for at in range(start, len(lines)):
        if not is_open and at > start and lines[at] and not lines[at].startswith("{"):
            return None
        is_open |= "{" in lines[at]
        depth += lines[at].count("{") - lines[at].count("}")
        if is_open and depth <= 0:
            is_whole = depth == 0 and lines[at].endswith("}")
            return at + 1 if is_whole and len(_REAL_SERVER.findall(" ".join(lines[start : at + 1]))) == 1 else None
    return None


def _sections(text: str, known: Mapping[str, str], port: int) -> list[list[RealServer]]:
    """Return the servers of each virtual server that has one of the ``known`` hosts."""
    sections: dict[int, list[RealServer]] = {}
    for server in parse(text, port):
        sections.setdefault(server.section, []).append(server)
    return [servers for servers in sections.values() if any(each.address in known.values() for each in servers)]


def backends(text: str, known: Mapping[str, str], port: int) -> list[str]:
    """Return the active API servers of this cluster."""
    return list(
        dict.fromkeys(each.address for servers in _sections(text, known, port) for each in servers if not each.is_aside)
    )


def vips_on_servers(text: str, known: Mapping[str, str], port: int) -> set[str]:
    """Return the addresses that each API server must have itself, since it answers clients directly."""
    lines, vips = text.split("\n"), set()
    for servers in _sections(text, known, port):
        section = (_COMMENT.sub("", line) for line in lines[servers[0].section : servers[-1].end])
        if any(map(_DIRECT_RETURN.search, section)):
            vips.add(servers[0].vip)
    return vips


def with_backends(
    text: str, known: Mapping[str, str], wanted: Collection[str], aside: Collection[str], port: int
) -> str:
    """Return ``text`` with exactly the addresses ``wanted``; those in ``aside`` are commented out."""
    lines = text.split("\n")
    for servers in reversed(_sections(text, known, port)):
        blocks = [[line.removeprefix(ASIDE) for line in lines[each.start : each.end]] for each in servers]
        old_address = re.compile(rf"(?<![\w.:]){re.escape(servers[0].address)}(?![\w.])")
        present = {*(each.address for each in servers), *aside}
        added = [old_address.sub(address, line) for address in wanted if address not in present for line in blocks[0]]
        lines[servers[-1].end : servers[-1].end] = added
        for server, block in reversed(list(zip(servers, blocks, strict=True))):
            prefix = ASIDE if server.address in aside else ""
            lines[server.start : server.end] = [prefix + line for line in block] if server.address in wanted else []
    return "\n".join(lines)
