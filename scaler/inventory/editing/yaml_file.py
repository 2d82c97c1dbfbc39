"""Edit an inventory in YAML as text: the lines of one host move, all other lines stay as they are.

Comments move with a host if they are in its lines, or directly above them with the same indentation as its name.
Comments within ``{…}`` stay where they are.
"""

from __future__ import annotations

import re
from bisect import bisect_right
from itertools import accumulate
from typing import TYPE_CHECKING, Any, NamedTuple

import yaml

from scaler.clients.local.safe_yaml import Loader
from scaler.inventory.ranges import expand, without

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence

# The keys from the top level of the file to a map.
Place = tuple[str, ...]

_AS_IS: Any = {"width": float("inf"), "allow_unicode": True}
_NULL = "tag:yaml.org,2002:null"
_LINE = re.compile(r"[^\r\n\x85\u2028\u2029]*(?:\r\n|[\r\n\x85\u2028\u2029])")
_COLON = re.compile(r"(?:\s*:)?")
_BLANK = re.compile(r"[ \t]?")
_ALIAS = re.compile(r"\s*\*[^\s,\[\]{}]+")
_COMMA = re.compile(r"[ \t]*,[ \t]*")
# A host that is commented out is not a comment of the next host.
_COMMENTED_OUT = re.compile(r"#\s*(?:[\w.\[:\]-]+:\s*(?:\{.*)?$|ansible_\w+:)")


class YamlEntry(NamedTuple):
    """A key with its value: as ``lines`` with comments, and ``inline`` for ``{…}``, with the ``comments`` separate."""

    lines: Sequence[str]
    inline: str
    comments: Sequence[str] = ()

    @classmethod
    def from_values(cls, name: str, values: Mapping[str, Any]) -> YamlEntry:
        """Return the entry of ``name`` with ``values``."""
        inline = _bare(yaml.safe_dump({name: dict(values) or None}, default_flow_style=True, sort_keys=False, **_AS_IS))
        return cls([inline.rstrip()], inline)

    def below(self, key: str, indent: str) -> YamlEntry:
        """Return an entry of ``key`` that has this entry as its value."""
        lines = [f"{key}:", *(indent + line for line in self.lines)]
        return YamlEntry(lines, f"{key}: {{{self.inline}}}", self.comments)


class YamlFile:
    """The text of an inventory in YAML, with the places of its groups and hosts."""

    def __init__(self, text: str) -> None:
        self._bom = "\ufeff" if text.startswith("\ufeff") else ""
        first = _LINE.match(text)
        self._break = "\r\n" if first and first[0].endswith("\r\n") else "\n"
        # So that the last line can move, it always ends with a line break.
        self._added = "" if text.endswith(("\n", "\r")) else self._break
        self._read(text.removeprefix(self._bom) + self._added)

    def __str__(self) -> str:
        return self._bom + self._text.removesuffix(self._added)

    def groups(self) -> Iterator[tuple[Place, Any]]:
        """Yield the place and the content of each group, in the order of the file."""
        return _groups((), self._tree)

    def hosts(self) -> Iterator[tuple[Place, str]]:
        """Yield the place and the name of each host or range, in the order of the file."""
        for group, content in self.groups():
            for key, _ in pairs(value_of(content, "hosts")):
                yield (*group, "hosts"), key.value

    def host_lines(self) -> Iterator[list[tuple[str, int]]]:
        """Yield each list of hosts that have lines of their own: their names, with the offsets of these lines."""
        for _, content in self.groups():
            if pairs(hosts := value_of(content, "hosts")) and not hosts.flow_style:
                yield [(key.value, len(self._bom) + self._starts[key.start_mark.line]) for key, _ in hosts.value]

    def places(self, name: str) -> list[Place]:
        """Return the places where the host ``name`` is written by its own name."""
        return [place for place, written in self.hosts() if written == name]

    def groups_of(self, name: str) -> set[str]:
        """Return the groups that have the host ``name``, by its own name or by a range."""
        return {place[-2] for place, written in self.hosts() if name in expand(written)}

    def children(self, group: str) -> list[str]:
        """Return the child groups of ``group``."""
        return [place[-1] for place, _ in self.groups() if place[-3:-1] == (group, "children")]

    def keys(self, place: Place) -> list[str]:
        """Return the keys of the map at ``place``, none if there is no map."""
        return [key.value for key, _ in pairs(self._node(place))]

    def entry(self, name: str, values: Mapping[str, Any]) -> YamlEntry:
        """Return the entry of a host with ``values``."""
        return YamlEntry.from_values(name, values)

    def take(self, place: Place, name: str, *, comments: bool = True) -> YamlEntry:
        """Remove ``name`` from the map at ``place``, with the ``comments`` above it, and return its entry."""
        node = self._node(place)
        number = self.keys(place).index(name)
        key, value = node.value[number]
        start, end = self._at(key.start_mark), self._end(key, value)
        first, after = self._span(key, value)
        first = first if comments else key.start_mark.line
        inline = self._text[start:end]
        if _is_missing(value):
            inline = self._text[start : self._at(key.end_mark)] + ": "
        elif _is_block(key, value) or _LINE.match(inline):
            inline = _inline(yaml.MappingNode(node.tag, [(key, value)]))
        if node.flow_style:
            self._edit((*self._with_comma(node.value, number), ""))
            return YamlEntry([inline.rstrip()], inline)
        column = key.start_mark.column
        lines = [re.sub(rf"^ {{0,{column}}}", "", line.rstrip("\r\n")) for line in self._lines[first:after]]
        self._edit((self._starts[first], self._starts[after], ""))
        return YamlEntry(lines, inline, _comments(lines))

    def put(self, place: Place, entry: YamlEntry, number: int | None = None) -> None:
        """Add ``entry`` to the map at ``place``, at index ``number`` or at the end; create the map if it is missing."""
        node = self._tree
        for depth, name in enumerate(place):
            pair = next((pair for pair in pairs(node) if pair[0].value == name), None)
            if pair is None or not pairs(pair[1]):
                for missing in reversed(place[depth + 1 :]):
                    entry = entry.below(missing, self._indent)
                if pair is None:
                    self._insert(node, entry.below(name, self._indent), None)
                else:
                    self._fill(pair, entry, flow=node.flow_style)
                return
            node = pair[1]
        self._insert(node, entry, number)

    def set_variable(self, place: Place, name: str, variable: str, value: object) -> None:
        """Set a ``variable`` of the host ``name`` at ``place``; None deletes it."""
        host = (*place, name)
        if variable in self.keys(host):
            self.take(host, variable, comments=False)
        if value is not None:
            text = _bare(yaml.safe_dump({variable: value}, default_flow_style=True, **_AS_IS))
            self.put(host, YamlEntry([text], text))

    def merge(self, name: str, source: Place, target: Place) -> None:
        """Move ``name`` from ``source`` to ``target``: add its comments, and the variables that it lacks there."""
        known = self.keys((*target, name))
        for variable in self.keys((*source, name)):
            if variable not in known:
                self.put((*target, name), self.take((*source, name), variable))
        comments = self.take(source, name).comments
        if name in self.keys(target):
            key = next(key for key, _ in self._node(target).value if key.value == name)
            self._edit(self._above(key, comments))

    def split(self, name: str, groups: Collection[str]) -> None:
        """Take ``name`` out of the ranges in ``groups`` that include it, and write it as an entry of its own."""
        for place, written in list(self.hosts()):
            parts = without(written, name)
            if not parts or place[-2] not in groups:
                continue
            node = self._node(place)
            key, value = next(pair for pair in node.value if pair[0].value == written)
            start, end = self._at(key.start_mark), self._end(key, value)
            if not node.flow_style:
                start, end = self._starts[key.start_mark.line], self._starts[self._span(key, value)[1]]
            text = self._text[start:end]
            each = [text.replace(written, part, 1) for part in parts]
            self._edit((start, end, (", " if node.flow_style else "").join(each)))

    def outline(self, names: Collection[str]) -> dict[Place, Any]:
        """Return the parsed content of each group by its place, without the hosts ``names``."""
        found: dict[Place, Any] = {}
        for place, content in self.groups():
            sections = {key.value: _plain(value) for key, value in pairs(content) if key.value != "children"}
            hosts = {name: value for key, value in (sections.pop("hosts", None) or {}).items() for name in expand(key)}
            others = {name: value for name, value in hosts.items() if name not in names}
            found[place] = {**sections, **({"hosts": others} if others else {})}
        return found

    def variables(self, name: str) -> dict[str, Any]:
        """Return the variables of the host ``name`` in the file; if there are two values, the later one counts."""
        found: dict[str, Any] = {}
        for place, written in self.hosts():
            if name in expand(written):
                found |= _plain(self._node((*place, written))) or {}
        return found

    def _read(self, text: str) -> None:
        self._text = text
        self._lines = _LINE.findall(text)
        self._starts = [0, *accumulate(map(len, self._lines))]
        self._tree: Any = yaml.compose(text, Loader=Loader)

    def _edit(self, *edits: tuple[int, int, str]) -> None:
        text = self._text
        for start, end, new in sorted(edits, reverse=True):
            text = text[:start] + new + text[end:]
        self._read(text)

    def _node(self, place: Place) -> Any:  # noqa: ANN401 - any kind of node
        node = self._tree
        for key in place:
            node = value_of(node, key)
        return node

    def _at(self, mark: yaml.Mark) -> int:
        # Not mark.index: the two parsers of PyYAML count it differently.
        return self._starts[mark.line] + mark.column

    def _end(self, key: yaml.Node, value: yaml.Node) -> int:
        """Return the offset where an entry ends; for a block, this is where the next token starts."""
        colon = _after(_COLON, self._text, self._at(key.end_mark))
        if _is_alias(key, value):
            return _after(_ALIAS, self._text, colon)
        return _after(_BLANK, self._text, colon) if _is_missing(value) else self._at(value.end_mark)

    def _with_comma(self, pairs: Sequence[Any], number: int) -> tuple[int, int]:
        """Return the range of an entry in ``{…}`` with its comma, and the space next to it if that has no comment."""
        start, end = self._at(pairs[number][0].start_mark), self._end(*pairs[number])
        if number + 1 < len(pairs):
            after = self._at(pairs[number + 1][0].start_mark)
            return start, after if "#" not in self._text[end:after] else _after(_COMMA, self._text, end)
        if number:
            before = self._end(*pairs[number - 1])
            return before if "#" not in self._text[before:start] else start, end
        return start, _after(_COMMA, self._text, end)

    def _span(self, key: yaml.Node, value: yaml.Node) -> tuple[int, int]:
        """Return the first line of an entry of a block, comments included, and the line after its last one."""
        column = key.start_mark.column
        first = key.start_mark.line
        while first and self._comment(first - 1) == column and not _COMMENTED_OUT.match(self._lines[first - 1].strip()):
            first -= 1
        end = bisect_right(self._starts, self._end(key, value)) - 1
        end += not _is_block(key, value)
        # Comments after a block belong to it if they are indented deeper.
        while not self._lines[end - 1].strip() or 0 <= self._comment(end - 1) <= column:
            end -= 1
        while end < len(self._lines) and self._comment(end) > column:
            end += 1
        return first, end

    def _comment(self, line: int) -> int:
        """Return the column of the comment in a line that has nothing else, -1 for any other line."""
        text = self._lines[line]
        bare = text.lstrip(" ")
        return len(text) - len(bare) if bare.startswith("#") else -1

    def _insert(self, node: Any, entry: YamlEntry, number: int | None) -> None:  # noqa: ANN401 - as above
        """Add ``entry`` to a map that has entries."""
        pairs = node.value
        number = len(pairs) if number is None else number
        first = pairs[0][0].start_mark
        if not node.flow_style:
            line = self._span(*pairs[number - 1])[1] if number else self._span(*pairs[0])[0]
            self._edit(self._new_lines(line, first.column, entry.lines))
            return
        start = self._at(first)
        before = self._text[:start]
        space = before[len(before.rstrip()) :]
        if number and "#" not in self._text[start : self._at(node.end_mark)]:
            end = self._end(*pairs[number - 1])
            # In "w1:," YAML does not read w1 as a key without a value.
            blank = " " if self._text[:end].endswith(":") else ""
            new = (end, end, f"{blank},{space or ' '}{entry.inline}")
        else:
            new = (start, start, f"{entry.inline},{space or ' '}")
        self._edit(new, self._above(node, entry.comments))

    def _fill(self, pair: tuple[Any, Any], entry: YamlEntry, *, flow: bool) -> None:
        """Set ``entry`` as the value of a key whose value is missing or an empty map."""
        key, value = pair
        start = _after(_COLON, self._text, self._at(key.end_mark))
        end = self._end(key, value)
        if flow:
            colon = "" if self._text[:start].endswith(":") else ":"
            self._edit((start, end, f"{colon} {{{entry.inline}}}"), self._above(key, entry.comments))
            return
        line = bisect_right(self._starts, start)
        self._edit((start, end, ""), self._new_lines(line, key.start_mark.column + len(self._indent), entry.lines))

    def _new_lines(self, line: int, column: int, lines: Sequence[str]) -> tuple[int, int, str]:
        """Return the edit that puts ``lines`` before ``line``."""
        at = self._starts[line]
        return at, at, "".join((" " * column + text).rstrip(" ") + self._break for text in lines)

    def _above(self, node: yaml.Node, comments: Sequence[str]) -> tuple[int, int, str]:
        """Return the edit that puts ``comments`` above the line where ``node`` begins."""
        line = node.start_mark.line
        return self._new_lines(line, len(self._lines[line]) - len(self._lines[line].lstrip(" ")), comments)

    @property
    def _indent(self) -> str:
        """The indentation of the file, as in its first nested map."""
        for _, value in pairs(self._tree):
            if pairs(value) and not value.flow_style:
                return " " * int(value.start_mark.column)
        return "  "


def _groups(place: Place, node: yaml.Node | None) -> Iterator[tuple[Place, Any]]:
    for key, content in pairs(node):
        yield (*place, key.value), content
        yield from _groups((*place, key.value, "children"), value_of(content, "children"))


def pairs(node: Any) -> list[tuple[Any, Any]]:  # noqa: ANN401 - any kind of node
    """Return the keys and values of a map, none of any other node."""
    return node.value if isinstance(node, yaml.MappingNode) else []


def value_of(node: Any, name: str) -> Any:  # noqa: ANN401 - as above
    """Return the value of a key in a map, None if there is none."""
    return next((value for key, value in pairs(node) if key.value == name), None)


def _after(pattern: re.Pattern[str], text: str, start: int) -> int:
    found = pattern.match(text, start)
    return found.end() if found else start


def _is_alias(key: yaml.Node, value: yaml.Node) -> bool:
    """Return whether ``value`` is an alias: its node then has the position of the anchor, before ``key``."""
    return (value.start_mark.line, value.start_mark.column) < (key.start_mark.line, key.start_mark.column)


def _is_missing(value: yaml.Node) -> bool:
    start, end = value.start_mark, value.end_mark
    return (start.line, start.column) == (end.line, end.column)


def _is_block(key: yaml.Node, value: yaml.Node) -> bool:
    """Return whether ``value`` is in block style, on lines of its own."""
    if _is_alias(key, value) or _is_missing(value):
        return False
    return value.style in {"|", ">"} if isinstance(value, yaml.ScalarNode) else not getattr(value, "flow_style", True)


def _inline(node: yaml.Node) -> str:
    """Return the only entry of a map as text for ``{…}``."""
    _flow(node)
    return _bare(str(yaml.serialize(node, Dumper=yaml.SafeDumper, **_AS_IS)))


def _bare(text: str) -> str:
    """Return the text inside ``{…}``; null is written as an empty value."""
    return re.sub(r"(?<=: )null$", "", text.strip()[1:-1])


def _flow(node: Any) -> None:  # noqa: ANN401 - as above
    if isinstance(node, yaml.CollectionNode):
        node.flow_style = True
        for each in node.value:
            for part in each if isinstance(each, tuple) else (each,):
                _flow(part)


def _comments(lines: Sequence[str]) -> list[str]:
    """Return the comments in ``lines``."""
    text = "\n".join(lines) + "\n"
    starts = [0, *accumulate(len(line) + 1 for line in lines)]
    for token in reversed(list(yaml.scan(text, Loader=Loader))):
        if isinstance(token, yaml.ScalarToken) and token.start_mark and token.end_mark:
            start, end = (starts[mark.line] + mark.column for mark in (token.start_mark, token.end_mark))
            text = text[:start] + "\n" * text.count("\n", start, end) + text[end:]
    return re.findall(r"#.*", text)


def _plain(node: Any) -> Any:  # noqa: ANN401 - as above
    """Return a value for comparisons: two are equal if they mean the same to Ansible."""
    if isinstance(node, yaml.MappingNode):
        return {key.value: _plain(value) for key, value in node.value}
    if isinstance(node, yaml.SequenceNode):
        return [_plain(value) for value in node.value]
    return None if node is None or node.tag == _NULL else (node.tag, node.value)
