"""Edit an inventory in INI format as text: the line of one host moves, all other lines stay as they are.

Comments move with a host if they are in its line, or directly above it.
"""

from __future__ import annotations

import json
import re
import shlex
from functools import lru_cache
from itertools import accumulate, groupby
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.inventory.editing.yaml_file import YamlEntry
from scaler.inventory.ranges import expand, without

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence

    from scaler.inventory.editing.yaml_file import Place

_HEADER = re.compile(r"\s*\[([^\]:\s]+)(?::(\w+))?\]\s*(?:[#;].*)?")
_UNQUOTED = re.compile(r"[\w.:,=/@~\[\] \t\r\n-]*")
_COMMENT = re.compile(r"\s*[#;]")
# A host that is commented out is not a comment of the next host.
_COMMENTED_OUT = re.compile(r"\s*[#;]+\s*(?:\S+\s+\w+=|\S*\d\S*\s*$)")
# A word with the blanks before it, or the rest of the line.
_WORD = re.compile(r"""\s*(?:[^\s'"\\#]|\\.|'[^']*'|"(?:[^"\\]|\\.)*")+|.+""")
_PORT = re.compile(r":\d+$")
_LITERAL = re.compile(r"True|False|None|[-+]?\d\w*(?:[-+.]\w*)?|[\"'\[({].*")


class IniLine(NamedTuple):
    """A line that is neither empty nor a comment: its number, and the group and kind of its section."""

    number: int
    group: str
    kind: str
    words: Sequence[str]

    @property
    def name(self) -> str:
        """The name of a host or a range, without a port."""
        return _PORT.sub("", self.words[0])

    @property
    def child(self) -> str:
        """The name of the group in a line of a section of children."""
        return self.words[0].split()[0].partition("#")[0]


class IniFile:
    """The text of an inventory in INI format, with its groups and hosts. It has the methods of YamlFile."""

    def __init__(self, text: str) -> None:
        self._bom = "\ufeff" if text.startswith("\ufeff") else ""
        self._lines = text.removeprefix(self._bom).splitlines(keepends=True)
        self._break = "\r\n" if text.partition("\n")[0].endswith("\r") else "\n"
        # So that the last line can move, it always ends with a line break.
        self._added = "" if text.endswith("\n") else self._break
        if self._lines:
            self._lines[-1] += self._added
        self._read()

    def __str__(self) -> str:
        return self._bom + "".join(self._lines).removesuffix(self._added)

    def groups(self) -> Iterator[tuple[Place, Any]]:
        """Yield the place of each group, in the order of the file."""
        for name in dict.fromkeys(group for group, _ in self._headers):
            yield (name,), None

    def host_lines(self) -> Iterator[list[tuple[str, int]]]:
        """Yield each list of hosts: their names, with the offsets of their lines."""
        starts = list(accumulate(map(len, self._lines), initial=len(self._bom)))
        for (_, kind), lines in groupby(self.content, lambda line: (line.group, line.kind)):
            if kind == "hosts":
                yield [(line.name, starts[line.number]) for line in lines]

    def places(self, name: str) -> list[Place]:
        """Return the places where the host ``name`` is written by its own name."""
        return list(dict.fromkeys((line.group, "hosts") for line in self._hosts() if line.name == name))

    def groups_of(self, name: str) -> set[str]:
        """Return the groups that have the host ``name``, by its own name or by a range."""
        return {line.group for line in self._hosts() if name in expand(line.name)}

    def children(self, group: str) -> list[str]:
        """Return the child groups of ``group``."""
        return [line.child for line in self.content if (line.group, line.kind) == (group, "children")]

    def keys(self, place: Place) -> list[str]:
        """Return the names at ``place``: of groups, of the sections, hosts or children of one, or of variables."""
        match place:
            case ():
                return [group for (group,), _ in self.groups()]
            case (group,):
                return [kind for other, kind in self._headers if other == group]
            case (group, kind):
                return [line.name for line in self.content if (line.group, line.kind) == (group, kind)]
            case (group, "hosts", name):
                return [key for line in self._hosts(group) if line.name == name for key in variables_of(line)]
        return []

    def entry(self, name: str, values: Mapping[str, Any]) -> YamlEntry:
        """Return the entry of a host with ``values``."""
        return YamlEntry([" ".join([name, *(f"{key}={_literal(value)}" for key, value in values.items())])], "")

    def take(self, place: Place, name: str, *, comments: bool = True) -> YamlEntry:
        """Remove and return the first line of the host ``name`` at ``place``, with the ``comments`` above it."""
        line = next(line for line in self._hosts(place[0]) if line.name == name)
        first = self._first(line) if comments else line.number
        lines = [text.rstrip("\r\n") for text in self._lines[first : line.number + 1]]
        self._replace(first, line.number + 1, [])
        return YamlEntry(lines, "")

    def put(self, place: Place, entry: YamlEntry, number: int | None = None) -> None:
        """Add ``entry`` to the group at ``place``, at index ``number`` or at the end; create the group if needed."""
        hosts = self._hosts(place[0])
        if hosts:
            at = hosts[-1].number + 1 if number is None or number >= len(hosts) else self._first(hosts[number])
        elif (place[0], "hosts") in self._headers:
            at = self._headers[place[0], "hosts"] + 1
        else:
            self._replace(len(self._lines), len(self._lines), ["", f"[{place[0]}]"])
            at = len(self._lines)
        self._replace(at, at, entry.lines)

    def set_variable(self, place: Place, name: str, variable: str, value: object) -> None:
        """Set a ``variable`` of the host ``name`` at ``place``; None deletes it."""
        for number, line in enumerate(line for line in self._hosts(place[0]) if line.name == name):
            first, *others = _WORD.findall(self._lines[line.number].rstrip("\r\n"))
            words = [word for word in others if not word.lstrip().startswith(f"{variable}=")]
            new = "" if value is None or number else f" {variable}={_literal(value)}"
            self._replace(line.number, line.number + 1, ["".join([first, new, *words])])

    def merge(self, name: str, source: Place, target: Place) -> None:
        """Move ``name`` from ``source`` to ``target``: add its comments, and the variables that it lacks there."""
        taken = next(line for line in self._hosts(source[0]) if line.name == name)
        *comments, _ = self.take(source, name).lines
        line = next(line for line in self._hosts(target[0]) if line.name == name)
        missing = {key: word for key, word in variables_of(taken).items() if key not in variables_of(line)}
        text = self._lines[line.number].rstrip("\r\n")
        words = " ".join([line.words[0], *(f"{key}={shlex.quote(value)}" for key, value in missing.items())])
        self._replace(line.number, line.number + 1, [*comments, text.replace(line.words[0], words, 1)])

    def split(self, name: str, groups: Collection[str]) -> None:
        """Take ``name`` out of the ranges in ``groups`` that include it, and write it on a line of its own."""
        for group in groups:
            for line in self._hosts(group):
                parts = without(line.name, name)
                if parts:
                    text = self._lines[line.number].rstrip("\r\n")
                    each = [text.replace(line.name, part, 1) for part in parts]
                    self._replace(line.number, line.number + 1, each)
                    break

    def outline(self, names: Collection[str]) -> dict[Place, Any]:
        """Return the content of each section, without the hosts ``names``."""
        found: dict[Place, Any] = {}
        for line in self.content:
            inside = found.setdefault((line.group, line.kind), [])
            hosts = expand(line.name) if line.kind == "hosts" else [line.words[0]]
            inside += [(host, *line.words[1:]) for host in hosts if line.kind != "hosts" or host not in names]
        return {place: inside for place, inside in found.items() if inside}

    def variables(self, name: str) -> dict[str, Any]:
        """Return the variables of the host ``name`` in the file; if there are two values, the later one counts."""
        found: dict[str, Any] = {}
        for line in self._hosts():
            if name in expand(line.name):
                found |= variables_of(line)
        return found

    def _read(self) -> None:
        self._headers: dict[tuple[str, str], int] = {}
        self.content: list[IniLine] = []
        group, kind = "ungrouped", "hosts"
        for number, text in enumerate(self._lines):
            header = _HEADER.fullmatch(text.rstrip())
            if header:
                group, kind = header[1], header[2] or "hosts"
                self._headers.setdefault((group, kind), number)
            elif text.strip() and not _COMMENT.match(text):
                words = (_split(text) or text.split()) if kind == "hosts" else [text.strip()]
                self.content.append(IniLine(number, group, kind, words))

    def _hosts(self, group: str | None = None) -> list[IniLine]:
        return [line for line in self.content if line.kind == "hosts" and group in {None, line.group}]

    def _first(self, line: IniLine) -> int:
        """Return the first line of the comments of a host."""
        first = line.number
        while first and _COMMENT.match(self._lines[first - 1]) and not _COMMENTED_OUT.match(self._lines[first - 1]):
            first -= 1
        return first

    def _replace(self, start: int, end: int, lines: Sequence[str]) -> None:
        self._lines[start:end] = [text + self._break for text in lines]
        self._read()


def _literal(value: object) -> str:
    """Return ``value`` as a word that Ansible reads back: it takes ``1.10`` for a number, even in quotes."""
    ambiguous = isinstance(value, dict | list) or (isinstance(value, str) and _LITERAL.fullmatch(value))
    return shlex.quote(json.dumps(value) if ambiguous else str(value))


# Every edit reads all lines again.
@lru_cache(maxsize=50_000)
def _split(text: str) -> Sequence[str]:
    """Return the words of a host's line; none if a quote is not closed, which Ansible reports."""
    try:
        return text.split() if _UNQUOTED.fullmatch(text) else shlex.split(text, comments=True)
    except ValueError:
        return ()


def variables_of(line: IniLine) -> dict[str, str]:
    """Return the variables in the line of a host."""
    port = _PORT.search(line.words[0])
    given = dict(word.partition("=")[::2] for word in line.words[1:])
    return {"ansible_port": port[0][1:], **given} if port else given
