"""Parse a configuration of HAProxy or nginx into its sections."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from scaler.model.server_lines import ServerLine, parse_server

if TYPE_CHECKING:
    from collections.abc import Iterator

_TOKEN = re.compile(r"""#.*|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|[{};]|(?:\$\{\w+\}|[^\s{};#])+""")
# Texts of hosts have a character for each byte.
_BYTE_ORDER_MARK = "\xef\xbb\xbf"
_OTHER_HAPROXY_SECTIONS = {"global", "defaults", "peers", "ring", "log-forward"}
# The statements of nginx that are read; they can continue in the next line.
_CONTINUED = {"upstream", "server", "listen", "proxy_pass"}


@dataclass
class Section:
    """A section of HAProxy, or a block of nginx. Only a backend, a listen and an upstream have a ``name``."""

    name: str = ""
    is_nginx: bool = False
    servers: list[ServerLine] = field(default_factory=list)
    # The arguments of each bind or listen, and the names of the sections that get those connections.
    binds: list[list[str]] = field(default_factory=list)
    targets: set[str] = field(default_factory=set)


def parse(text: str) -> list[Section]:
    """Return the sections in their order. Servers on Unix sockets, or with an address in a variable, are left out."""
    sections = [Section()]
    words: list[str] = []
    for at, line, word in _tokens(text):
        if word != "\n":
            words.append(word)
        if words and _is_end(word, words, sections[-1]):
            _add_statement(sections, words, at, line)
            words = []
    return sections


def _tokens(text: str) -> Iterator[tuple[int, str, str]]:
    """Yield each word and each line break, with the index and the text of its line."""
    for at, line in enumerate(text.split("\n")):
        for token in _TOKEN.findall(line.removeprefix(_BYTE_ORDER_MARK)):
            if not token.startswith("#"):
                yield at, line, token
        yield at, line, "\n"


def _is_end(word: str, words: list[str], section: Section) -> bool:
    """Return whether ``word`` ends the statement ``words``; a line break ends every statement of HAProxy."""
    if word != "\n":
        return word in {"{", "}", ";"}
    is_nginx = section.is_nginx or len(words) == 1
    return not (is_nginx and words[0] in _CONTINUED)


def _add_statement(sections: list[Section], words: list[str], at: int, line: str) -> None:
    section = sections[-1]
    unquoted = [word.strip("\"'") for word in words]
    match unquoted:
        # nginx
        case ["upstream", name, *_]:
            sections.append(Section(name, is_nginx=True))
        case ["}"] if section.is_nginx and section.name:
            sections.append(Section())
        case ["server", "{"]:
            sections.append(Section(is_nginx=True))
        case ["listen", *arguments, ";"]:
            section.binds.append(arguments)
        case ["proxy_pass", target, ";"]:
            section.targets.add(target.removeprefix("https://").rstrip("/"))
        # Both
        case ["server", address, *_] if not address.startswith("unix:"):
            _add_server(section, " ".join(words), at, line)
        case _ if words[-1] != ";":
            _add_haproxy_statement(sections, unquoted)


def _add_haproxy_statement(sections: list[Section], words: list[str]) -> None:
    match words:
        case ["backend", name, *_]:
            sections.append(Section(name))
        # Before HAProxy 1.6, the address could follow the name.
        case ["listen", name, *address]:
            sections.append(Section(name, binds=[address], targets={name}))
        case ["frontend", _, *address]:
            sections.append(Section(binds=[address]))
        case [keyword, *_] if keyword in _OTHER_HAPROXY_SECTIONS:
            sections.append(Section())
        case ["bind", *arguments]:
            sections[-1].binds.append(arguments)
        case ["default_backend" | "use_backend", name, *_]:
            sections[-1].targets.add(name)


def _add_server(section: Section, statement: str, at: int, line: str) -> None:
    if parse_server(line):
        section.servers.append(ServerLine(section.name, at, line))
    elif parse_server(statement):
        section.servers.append(ServerLine(section.name, at, statement, has_own_line=False))
