"""Read how the files of an inventory define each variable, without Ansible; the files may come from an old commit."""

from __future__ import annotations

import re
from collections import defaultdict
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING

import yaml

from scaler.errors import InputError
from scaler.gateways.inventory.entries import InventoryEntries, YamlDocument
from scaler.gateways.inventory.sources import VAULT, SourceKind, files_of, is_variables, kind_of_text
from scaler.gateways.local.places import OWN_FILE, own_file, playbook_directory

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from scaler.model.inventory import Cluster

# These stand in place of a variable's name: the members of all groups, and files that may define any variable.
GROUPS = "(groups)"
UNREADABLE = "(unreadable)"
_HOSTS = "hosts"
_TEMPLATE = re.compile(r"\{\{.*?\}\}|\{%.*?%\}")
_DIRECTORIES = ("group_vars", "host_vars")


def roots_of(cluster: Cluster) -> dict[Path, Path]:
    """Return the inventory's files and directories, each by a label that is the same in every copy."""
    roots = {Path(OWN_FILE): own_file(cluster.directory)}
    for file in files_of(cluster.hosts_file):
        roots[Path(_HOSTS, file.name)] = file
    working_directory = playbook_directory(cluster.directory)
    for name in _DIRECTORIES:
        roots[Path(name)] = cluster.directory / name
        if working_directory and working_directory != cluster.directory:
            roots[Path("playbook", name)] = working_directory / name
    return roots


def paths_of(cluster: Cluster) -> dict[Path, Path]:
    """Return the roots and all paths below them that Ansible may read, by their labels."""
    paths: dict[Path, Path] = {}
    for label, root in roots_of(cluster).items():
        paths.update(_walk(label, root))
    return paths


def _walk(label: Path, path: Path) -> Iterator[tuple[Path, Path]]:
    yield label, path
    with suppress(OSError):
        for child in path.iterdir():
            if may_have_variables(label / child.name):
                yield from _walk(label / child.name, child)


def may_have_variables(label: Path) -> bool:
    """Return whether Ansible may read a path below group_vars or host_vars; the name of a host can have dots."""
    is_backup = label.name.startswith(".") or label.name.endswith(("~", ".bak", ".orig", ".swp"))
    return is_variables(label) or (label.parent.name == "host_vars" and not is_backup)


def last_modified_ns(cluster: Cluster) -> int:
    """Return when the hosts file or group_vars were last changed; no edit moves that time back."""
    newest = 0
    paths = dict(_walk(Path("group_vars"), cluster.directory / "group_vars"))
    for path in (*files_of(cluster.hosts_file), own_file(cluster.directory), *paths.values()):
        with suppress(OSError):
            newest = max(newest, path.stat().st_mtime_ns)
    return newest


def read(texts: Mapping[Path, str]) -> dict[str, str]:
    """Return all definitions of each variable as one text, without comments and layout; ``texts`` are by label."""
    found = defaultdict(list)
    for label, text in texts.items():
        for name, definition in _read_file(label, text):
            found[name].append(f"{label} {definition}")
    own = {name: "\n".join(sorted(lines)) for name, lines in found.items()}
    return {name: "\n".join(own[each] for each in _with_references(name, own)) for name in own}


def _with_references(name: str, definitions: Mapping[str, str]) -> list[str]:
    """Return ``name``, and the variables to which its templates may refer, also indirectly."""
    names = [name]
    for each in names:
        words = (word for template in _TEMPLATE.findall(definitions[each]) for word in re.findall(r"\w+", template))
        names += sorted((definitions.keys() & words) - set(names))
    return names


def has_lookup(definition: str) -> bool:
    """Return whether a variable with this definition depends on more than the inventory's files."""
    return any(re.search(r"\b(lookup|query|q)\s*\(", template) for template in _TEMPLATE.findall(definition))


@lru_cache(maxsize=4096)
def _read_file(label: Path, text: str) -> list[tuple[str, str]]:
    text = text.removeprefix("\N{BYTE ORDER MARK}")
    if not text.strip():
        return []
    if not text.startswith(VAULT):
        with suppress(InputError):
            if label.parts[0] == _HOSTS:
                return list(_definitions_in(add_entries(InventoryEntries(), label, text)))
            document = YamlDocument(label, text)
            return [(variable.name, _text_of(variable.value)) for variable in document.variables(document.root)]
    return [(UNREADABLE, text)]


def add_entries(entries: InventoryEntries, path: Path, text: str) -> InventoryEntries:
    """Return ``entries`` with those of a hosts file; a program or a plugin has none. Raises InputError."""
    text = text.removeprefix("\N{BYTE ORDER MARK}")
    kind = kind_of_text(path, text)
    if kind is SourceKind.ENCRYPTED:
        raise InputError(f"{path} is {kind.value}")
    if kind is SourceKind.YAML and text:
        entries.add_yaml(path, text)
    elif kind is SourceKind.INI:
        entries.add_ini(path, text)
    return entries


def _definitions_in(entries: InventoryEntries) -> Iterator[tuple[str, str]]:
    for child in entries.children:
        yield GROUPS, f"{child.parent} {child.name}"
    for host in entries.hosts:
        yield GROUPS, f"{host.group} {host.pattern}"
        for variable in host.variables:
            yield variable.name, f"{host.pattern} {_text_of(variable.value)}"
    for group, variables in entries.of_groups.items():
        for variable in variables:
            yield variable.name, f"{group} {_text_of(variable.value)}"


def _text_of(value: yaml.Node | str) -> str:
    """Return a value with its aliases expanded."""
    if isinstance(value, str):
        return value
    if isinstance(value, yaml.MappingNode):
        return "{" + ",".join(sorted(f"{_text_of(key)}:{_text_of(inner)}" for key, inner in value.value)) + "}"
    if isinstance(value, yaml.SequenceNode):
        return "[" + ",".join(map(_text_of, value.value)) + "]"
    return f"{value.tag} {value.value!r}"
