"""Find the files that define an inventory, and its variables with lookups, without Ansible."""

from __future__ import annotations

import re
from collections import defaultdict
from contextlib import suppress
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING

import yaml

from scaler.clients.local.places import OWN_FILE, own_file, playbook_directory
from scaler.errors import InputError
from scaler.inventory.entries import InventoryEntries, YamlDocument
from scaler.inventory.sources import SourceKind, files_of, is_variables, kind_of_text

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from scaler.inventory.entries import WrittenVariable
    from scaler.model.inventory import Cluster

_HOSTS = "hosts"
_TEMPLATE = re.compile(r"\{\{.*?\}\}|\{%.*?%\}", re.DOTALL)
_LOOKUP = re.compile(r"\b(lookup|query|q)\s*\(")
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


def find_lookups(texts: Mapping[Path, str]) -> set[str]:
    """Return the variables whose values depend on more than the files ``texts``, which are by label."""
    if not any(_LOOKUP.search(text) for text in texts.values()):
        return set()
    templates: dict[str, str] = defaultdict(str)
    for label, text in texts.items():
        for variable in _read_variables(label, text.removeprefix("\N{BYTE ORDER MARK}")):
            templates[variable.name] += " ".join(_TEMPLATE.findall(_text_of(variable.value)))
    names = [name for name, template in templates.items() if _LOOKUP.search(template)]
    # The list grows by the variables that refer to one in it.
    for name in names:
        users = {other for other, template in templates.items() if name in re.findall(r"\w+", template)}
        names += users.difference(names)
    return set(names)


def _read_variables(label: Path, text: str) -> list[WrittenVariable]:
    """Return the variables in a file; none if it is a program, is encrypted, or cannot be parsed."""
    kind = kind_of_text(label, text)
    entries = InventoryEntries()
    with suppress(InputError):
        if label.parts[0] != _HOSTS:
            document = YamlDocument(label, text)
            return document.variables(document.root)
        if kind is SourceKind.YAML:
            entries.add_yaml(label, text)
        elif kind is SourceKind.INI:
            entries.add_ini(label, text)
    owners = [*entries.of_groups.values(), *(host.variables for host in entries.hosts)]
    return list(chain.from_iterable(owners))


def _text_of(value: yaml.Node | str) -> str:
    """Return the scalars of a value, one on each line."""
    if isinstance(value, str):
        return value
    if isinstance(value, yaml.MappingNode):
        return "\n".join(_text_of(inner) for _, inner in value.value)
    if isinstance(value, yaml.SequenceNode):
        return "\n".join(map(_text_of, value.value))
    return str(value.value)
