"""What the files of an inventory say, line by line: hosts, child groups and variables. No range is expanded here."""

from __future__ import annotations

import ast
import re
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import yaml

from scaler.clients.local import safe_yaml
from scaler.errors import InputError
from scaler.inventory import connections, variables
from scaler.inventory.editing.ini_file import IniFile, variables_of
from scaler.inventory.editing.yaml_file import pairs, value_of
from scaler.model.redaction.forms import without_secret

if TYPE_CHECKING:
    from collections.abc import Iterator

_NULL, _MERGE = "tag:yaml.org,2002:null", "tag:yaml.org,2002:merge"
_NOT_TEXT = {
    f"tag:yaml.org,2002:{tag}": kind
    for tag, kind in (("int", "a number"), ("float", "a number"), ("bool", "a boolean"))
}
_TEXT_VARIABLES = {
    *("failure_domain", "k8s_nodename", "node_name"),
    *(name for field in ("user", "jump_user", "password", "sudo_password") for name in connections.VARIABLES[field]),
}
# Long text counts as one more value for every 100 characters.
_CHARACTERS = 100


class WrittenVariable(NamedTuple):
    """A variable at ``place`` (FILE:LINE). ``size`` counts its values."""

    name: str
    place: str
    # A node of YAML, or the text in an INI file.
    value: yaml.Node | str
    size: int

    @property
    def path(self) -> Path:
        """Return the file of ``place``."""
        return Path(self.place.rpartition(":")[0])

    @property
    def line(self) -> int:
        """Return the line of ``place``, counted from 1."""
        return int(self.place.rpartition(":")[2])

    @property
    def text(self) -> str | None:
        """Return the value as it is written, if it is a scalar."""
        text = self.value if isinstance(self.value, str) else self.value.value
        return text if isinstance(text, str) else None


class HostEntry(NamedTuple):
    """A host or a range in a group, with the variables beside it."""

    pattern: str
    group: str
    place: str
    variables: list[WrittenVariable]


class Child(NamedTuple):
    """A group in another group."""

    name: str
    parent: str
    place: str


@dataclass
class InventoryEntries:
    """The entries of all files that were added, in their order."""

    groups: list[str] = field(default_factory=list)
    hosts: list[HostEntry] = field(default_factory=list)
    children: list[Child] = field(default_factory=list)
    of_groups: dict[str, list[WrittenVariable]] = field(default_factory=dict)

    def add_ini(self, path: Path, content: str) -> None:
        """Add an inventory in INI format."""
        file = IniFile(content)
        self.groups += file.keys(())
        for line in file.content:
            place = f"{path}:{line.number + 1}"
            if line.kind == "hosts":
                last = variables_of(line)
                for name, _, value in (word.partition("=") for word in line.words[1:]):
                    if value != last[name] and name in variables.all_names():
                        raise InputError(f"{place}: {name} is defined twice", hint="delete the value that is wrong")
                own = [_of_text(name, place, value) for name, value in last.items()]
                self.hosts.append(HostEntry(line.name, line.group, place, own))
            elif line.kind == "children":
                self.children.append(Child(line.child, line.group, place))
            else:
                name, _, value = line.words[0].partition("=")
                self.of_groups.setdefault(line.group, []).append(_of_text(name.strip(), place, value.strip()))

    def add_yaml(self, path: Path, content: str) -> None:
        """Add an inventory in YAML; raises InputError for a mistake that Ansible reports without its line, or not."""
        if not content.strip():
            raise InputError(f"{path} is empty")
        file = YamlDocument(path, content)
        self._add_groups(file, file.root, "")

    def _add_groups(self, file: YamlDocument, node: Any, parent: str) -> None:  # noqa: ANN401 - any kind of node
        for group, (place, inside) in file.items(node, f"groups in {parent}" if parent else "groups").items():
            self.groups.append(group)
            if parent:
                self.children.append(Child(group, parent, place))
            sections = file.items(inside, f"'hosts', 'vars' and 'children' of {group}")
            for section, (_, content) in sections.items():
                if section == "vars":
                    self.of_groups.setdefault(group, []).extend(file.variables(content, f"variables of {group}"))
                elif section == "children":
                    self._add_groups(file, content, group)
                elif section == "hosts":
                    for host, (line, own) in file.items(content, f"hosts of {group}").items():
                        self.hosts.append(HostEntry(host, group, line, file.variables(own, f"variables of {host}")))


class YamlDocument:
    """The nodes of a YAML file."""

    def __init__(self, path: Path, content: str) -> None:
        self._path = path
        self.root = safe_yaml.compose(path, content)

    def variables(self, node: Any, what: str = "variables") -> list[WrittenVariable]:  # noqa: ANN401 - any kind of node
        """Return the variables in the map ``node``; a key that is defined twice is refused only in those of scaler."""
        self._must_be_a_map(node, what)
        own = [(key, value) for key, value in pairs(node) if str(key.value) in variables.all_names()]
        self._must_be_unique(own, deep=True)
        merged = self._merged(node)
        used = [(name, value) for name, (_, value) in merged if name in variables.all_names()]
        for name, value in (each for key, inside in used for each in _texts(key, inside)):
            if value.tag in _NOT_TEXT and str(safe_yaml.load(self._path, value.value)) != value.value:
                raise InputError(f"{self._place(value)}: {name}: is read as {_NOT_TEXT[value.tag]}: put it in quotes")
        for name, value in (each for key, inside in used for each in _scalars(key, inside)):
            # The parsers' own errors quote the tag, which may be a password.
            if value.tag.startswith("!") and value.tag not in {"!vault", "!vault-encrypted", "!unsafe"}:
                raise InputError(f"{self._place(value)}: {name}: begins with ! and is read as a tag: put it in quotes")
            # The mode of a file is meant as an octal number.
            if (kind := safe_yaml.misread_as(value)) and not name.lower().endswith("mode"):
                raise InputError(
                    f"{self._place(value)}: {name}: is read as {kind}",
                    hint="write a number without a leading 0, a duration like 1h30m, and text in quotes",
                )
        return [WrittenVariable(name, place, value, _size(value)) for name, (place, value) in merged]

    def items(self, node: Any, what: str) -> dict[str, tuple[str, Any]]:  # noqa: ANN401 - as above
        """Return FILE:LINE and the value of each key in the map ``node``."""
        self._must_be_a_map(node, what)
        self._must_be_unique(pairs(node), deep=False)
        return dict(self._merged(node))

    def _merged(self, node: Any) -> list[tuple[str, tuple[str, Any]]]:  # noqa: ANN401 - as above
        """Return the items of a map, with those that its merge keys (<<) add."""
        found = dict[str, tuple[str, Any]]()
        for key, value in sorted(pairs(node), key=lambda pair: pair[0].tag != _MERGE):
            if not isinstance(key, yaml.ScalarNode):
                raise InputError(f"{self._place(key)}: a name begins with [ or {{", hint="put it in quotes")
            if any(isinstance(inner, yaml.MappingNode) for inner, _ in pairs(value)):
                raise InputError(f"{self._place(key)}: {key.value}: begins with {{{{", hint="put the value in quotes")
            if key.tag == _MERGE:
                for each in reversed(value.value) if isinstance(value, yaml.SequenceNode) else [value]:
                    found.update(self._merged(each))
            else:
                found[key.value] = self._place(key), value
        return list(found.items())

    def _must_be_a_map(self, node: Any, what: str) -> None:  # noqa: ANN401 - as above
        """Refuse anything but a map or nothing; mostly it is a mistyped colon."""
        if node is not None and not isinstance(node, yaml.MappingNode) and node.tag != _NULL:
            given = node.value.partition("\n")[0] if isinstance(node, yaml.ScalarNode) else "a list"
            problem = f"expected the {what} as 'name: value', found {without_secret(given)!r}"
            raise InputError(f"{self._place(node)}: {problem}", hint=safe_yaml.SYNTAX_HINT)

    def _must_be_unique(self, items: list[tuple[Any, Any]], *, deep: bool) -> None:
        """Refuse a key that is defined twice, of which Ansible only warns."""
        seen = set()
        for key, value in items:
            if isinstance(key, yaml.ScalarNode) and key.tag != _MERGE:
                if key.value in seen:
                    raise InputError(f"{self._place(key)}: {key.value} is defined twice")
                seen.add(key.value)
            for inner in _maps(value) if deep else ():
                self._must_be_unique(pairs(inner), deep=True)

    def _place(self, node: yaml.Node) -> str:
        return f"{self._path}:{node.start_mark.line + 1}"


def _of_text(name: str, place: str, value: str) -> WrittenVariable:
    # Ansible reads the text as a Python literal, which can be a number or a list.
    if name in _TEXT_VARIABLES and re.fullmatch(r"[-+]?\d[\d_.a-fox]*", value, re.IGNORECASE):
        with suppress(ValueError, SyntaxError):
            if str(ast.literal_eval(value)) != value:
                raise InputError(f"{place}: {name}: is read as a number: put it in quotes, beside a host in two pairs")
    return WrittenVariable(name, place, value, 1 + value.count(",") + len(value) // _CHARACTERS)


def _texts(name: str, node: yaml.Node) -> Iterator[tuple[str, yaml.ScalarNode]]:
    """Return the values of variable ``name`` that may be numbers, but are used as text: 1.30 must not become 1.3."""
    labels = (pair for _, pool in pairs(node) for pair in pairs(value_of(pool, "labels"))) if name == "pools" else ()
    found = [(name, node)] if name in _TEXT_VARIABLES else [(f"label {key.value}", value) for key, value in labels]
    found += [(f"pool {key.value}", key) for key, _ in pairs(node)] if name == "pools" else []
    return ((what, value) for what, value in found if isinstance(value, yaml.ScalarNode))


def _scalars(name: str, node: yaml.Node) -> Iterator[tuple[str, yaml.ScalarNode]]:
    """Yield each scalar in the value of variable ``name``, with its path."""
    if isinstance(node, yaml.ScalarNode):
        yield name, node
    for each in node.value if isinstance(node, yaml.SequenceNode) else ():
        yield from _scalars(name, each)
    for key, value in pairs(node):
        yield from _scalars(f"{name}.{key.value}", value)


def _maps(node: yaml.Node) -> Iterator[yaml.Node]:
    """Yield ``node`` if it is a map, or the maps in it if it is a list."""
    if isinstance(node, yaml.MappingNode):
        yield node
    elif isinstance(node, yaml.SequenceNode):
        for each in node.value:
            yield from _maps(each)


def _size(node: yaml.Node) -> int:
    if isinstance(node, yaml.ScalarNode):
        return 1 + len(node.value) // _CHARACTERS
    inner = node.value if isinstance(node, yaml.SequenceNode) else (each for pair in node.value for each in pair)
    return 1 + sum(map(_size, inner))
