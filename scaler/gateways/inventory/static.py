"""Compute what ``ansible-inventory --list`` prints for one file in YAML or INI, without Ansible.

Ansible takes half a second to start, and milliseconds for each host. Whatever is unusual in the files or in Ansible's
configuration is left to it, and so is each mistake that it reports.
"""

from __future__ import annotations

import ast
import os
import re
import warnings
from contextlib import suppress
from functools import cache, lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

import yaml

from scaler.errors import InputError
from scaler.gateways.inventory import ansible, ranges
from scaler.gateways.inventory.entries import YamlDocument
from scaler.gateways.inventory.sources import SourceKind
from scaler.gateways.local.process import ProcessError
from scaler.gateways.local.safe_yaml import Loader

if TYPE_CHECKING:
    from collections.abc import Container, Iterable

    from scaler.gateways.inventory.entries import InventoryEntries, WrittenVariable
    from scaler.gateways.inventory.sources import Sources, VariablesFile

_STR, _MERGE = "tag:yaml.org,2002:str", "tag:yaml.org,2002:merge"
_SCALARS = {f"tag:yaml.org,2002:{name}" for name in ("null", "bool", "int", "float")}
_TAGS = {"!vault": "__ansible_vault", "!unsafe": "__ansible_unsafe"}
_HOST = re.compile(r"\w(?:[\w.-]|\[(?:0|[1-9]\d*):\d+\]|\[(?:\d\d:\d\d|\d{3}:\d{3}|\d{4}:\d{4})\])*", re.ASCII)
_GROUP = re.compile(r"[A-Za-z_][\w-]*", re.ASCII)
# Variables that Ansible sets itself, or that change the order of groups.
_SPECIAL = re.compile(r"(inventory|role|playbook|play)_\w+|groups|group_names|hostvars|omit|ansible_group_priority")
# Text for YAML, and a number if Ansible can read the file as JSON.
_EXPONENT = re.compile(r"-?\d+(\.\d+)?[eE][-+]?\d+|NaN|-?Infinity")
_NO_LITERAL = re.compile(r"\d+(\.\d+){3}|(?!True$|False$|None$)[A-Za-z/~][\w./-]*")
_SETTINGS = re.compile(
    r"^(?![#;]).*(hash_behaviour|precedence|vars_(plugin|enabled)|group_(chars|names)|yaml_(filename|valid)_ext"
    r"|inventory_plugins|^(ansible_)?home\b)",
    re.IGNORECASE | re.MULTILINE,
)
_CONFIGURATIONS = ("ansible.cfg", "~/.ansible.cfg", "/etc/ansible/ansible.cfg")
_PLUGINS = ("~/.ansible/plugins/vars", "/usr/share/ansible/plugins/vars")
# Each takes one run of ansible-vault.
_MOST_ENCRYPTED = 4


class _UnusualError(Exception):
    """Only Ansible can tell what the inventory means."""


def inventory(path: Path, kind: SourceKind, files: Sources) -> dict[str, Any] | None:
    """Return the groups and the variables of each host; None if Ansible has to read them. Hosts share values."""
    suffixes = {SourceKind.YAML: {"", ".yml", ".yaml", ".json"}, SourceKind.INI: {path.suffix} - {".toml"}}
    with suppress(_UnusualError):
        _require(path.suffix in suffixes.get(kind, ()) and files.entries.well_formed and not _is_customized(files))
        _require(len(files.encrypted) <= _MOST_ENCRYPTED)
        groups = _Groups(files.entries)
        return {**groups.listed(), "_meta": {"hostvars": _host_variables(groups, files)}}
    return None


def _require(usual: object) -> None:
    if not usual:
        raise _UnusualError


def _is_customized(files: Sources) -> bool:
    """Return whether plugins or settings may change how Ansible finds and combines variables."""
    settings = [name for name in os.environ if name.startswith("ANSIBLE_")]
    # The user's ansible.cfg counts only where it is needed for the password.
    if files.encrypted:
        named = os.environ.get("ANSIBLE_CONFIG", "")
        for name in (named, f"{named}/ansible.cfg", *_CONFIGURATIONS):
            with suppress(OSError, RuntimeError):
                settings.append(Path(name).expanduser().read_text(encoding="utf-8", errors="replace"))
    plugins = [*_PLUGINS, *(f"{directory}/vars_plugins" for directory in files.directories)]
    # Unlike Path's, these raise no error for a directory that the user may not read.
    installed = any(os.path.exists(os.path.expanduser(each)) for each in plugins)  # noqa: PTH110, PTH111
    return installed or any(map(_SETTINGS.search, settings))


class _Groups:
    """The groups of an inventory with their own ``hosts`` and ``children``, in Ansible's order."""

    def __init__(self, entries: InventoryEntries) -> None:
        names = ["all", "ungrouped", *entries.groups]
        self.hosts: dict[str, dict[str, None]] = {name: {} for name in names}
        self.children: dict[str, dict[str, None]] = {name: {} for name in names}
        self._parents: dict[str, set[str]] = {name: set() for name in names}
        self.of_host: dict[str, set[str]] = {}
        self.depth = cache(self._depth)
        _require(all(_GROUP.fullmatch(name) and _is_text(name) for name in names))
        self._add_child("all", "ungrouped")
        for child in entries.children:
            _require(child.name not in {"all", "ungrouped"} and child.parent != "ungrouped")
            self._add_child(child.parent, child.name)
        for name in self.hosts:
            if name != "all" and not self._parents[name]:
                self._add_child("all", name)
        for entry in entries.hosts:
            _require(_HOST.fullmatch(entry.pattern) and _is_text(entry.pattern))
            for host in ranges.expand(entry.pattern):
                self.hosts[entry.group][host] = None
                self.of_host.setdefault(host, set()).add(entry.group)
        _require(self.of_host.keys().isdisjoint(names))
        for host, groups in self.of_host.items():
            if groups <= {"all", "ungrouped"}:
                self.hosts["ungrouped"][host] = None
                groups.add("ungrouped")
            else:
                self.hosts["ungrouped"].pop(host, None)
                groups.discard("ungrouped")

    def _add_child(self, parent: str, child: str) -> None:
        self.children[parent][child] = None
        self._parents[child].add(parent)

    def _depth(self, group: str) -> int:
        return 1 + max(map(self.depth, self._parents[group]), default=-1)

    def by_priority(self, groups: Iterable[str]) -> list[str]:
        """Return ``groups`` and their ancestors without 'all', the one whose variables win last."""
        found, waiting = set[str](), set(groups)
        while waiting:
            found |= waiting
            waiting = {parent for group in waiting for parent in self._parents[group]} - found
        return sorted(found - {"all"}, key=lambda group: (self.depth(group), group))

    def listed(self) -> dict[str, Any]:
        """Return each group that is not empty, as Ansible prints it."""
        parts = {
            name: {"children": list(self.children[name]), "hosts": [] if name == "all" else list(self.hosts[name])}
            for name in sorted(self.hosts)
        }
        found = {name: {key: part for key, part in group.items() if part} for name, group in parts.items()}
        return {name: group for name, group in found.items() if group}


def _host_variables(groups: _Groups, files: Sources) -> dict[str, dict[str, Any]]:
    """Return the variables of each host that has any, by Ansible's precedence."""
    inline = {group: _values(written) for group, written in files.entries.of_groups.items()}
    # For each of the directories.
    of_groups = [_by_owner(each, groups.hosts) for each in files.group_vars]
    of_hosts = [_by_owner(each, groups.of_host) for each in files.host_vars]

    @cache
    def shared(own: frozenset[str]) -> dict[str, Any]:
        order = groups.by_priority(own)
        layers = [inline.get(group) for group in ("all", *order)]
        layers += [each.get("all") for each in of_groups]
        layers += [each.get(group) for each in of_groups for group in order]
        return {name: value for layer in layers if layer for name, value in layer.items()}

    found = {host: dict(shared(frozenset(own))) for host, own in groups.of_host.items()}
    for entry in files.entries.hosts:
        values = _values(entry.variables)
        for host in ranges.expand(entry.pattern):
            found[host] |= values
    for each in of_hosts:
        for host, values in each.items():
            found[host] |= values
    return {host: values for host, values in found.items() if values}


def _by_owner(files: Iterable[VariablesFile], owners: Container[str]) -> dict[str, dict[str, Any]]:
    """Return the variables in the ``files`` of each group or host in ``owners``."""
    found: dict[str, dict[str, Any]] = {}
    for owner, written, encrypted in files:
        if owner in owners:
            found.setdefault(owner, {}).update(_values(_decrypted(encrypted) if encrypted else written))
    return found


def _decrypted(path: Path) -> list[WrittenVariable]:
    try:
        document = YamlDocument(path, ansible.decrypt_file(path))
        return document.variables(document.root)
    except (InputError, ProcessError) as e:
        # Ansible reports why, without quoting a secret.
        raise _UnusualError from e


def _values(written: Iterable[WrittenVariable]) -> dict[str, Any]:
    return {
        _name(each.name): _literal(each.value) if isinstance(each.value, str) else _value(each.value)
        for each in written
    }


@lru_cache(maxsize=1000)
def _name(name: str) -> str:
    _require(name.isascii() and name.isidentifier() and _is_text(name) and not _SPECIAL.fullmatch(name))
    return name


def _is_text(name: str) -> bool:
    """Return whether YAML reads ``name`` as text, also without quotes."""
    return not any(pattern.match(name) for _, pattern in Loader.yaml_implicit_resolvers.get(name[:1], ()))


def _value(node: Any) -> Any:  # noqa: ANN401 - any kind of node, and any JSON value
    """Return the value of YAML's ``node``; Ansible sorts the keys of maps."""
    if isinstance(node, yaml.SequenceNode):
        _require(node.tag == Loader.DEFAULT_SEQUENCE_TAG)
        return list(map(_value, node.value))
    if isinstance(node, yaml.MappingNode):
        _require(node.tag == Loader.DEFAULT_MAPPING_TAG)
        found = {}
        for key, value in sorted(node.value, key=lambda pair: pair[0].tag != _MERGE):
            _require(key.tag in {_STR, _MERGE})
            if key.tag == _STR:
                found[key.value] = _value(value)
                continue
            for merged in reversed(value.value) if isinstance(value, yaml.SequenceNode) else [value]:
                _require(isinstance(merged, yaml.MappingNode))
                found |= _value(merged)
        return dict(sorted(found.items()))
    if node.tag == _STR:
        _require(getattr(node, "style", None) or not _EXPONENT.fullmatch(node.value))
        return node.value
    if node.tag in _TAGS:
        # Ansible may read a number after !unsafe as a number.
        _require(node.value and _is_text(node.value))
        return {_TAGS[node.tag]: node.value}
    _require(node.tag in _SCALARS)
    try:
        return yaml.constructor.SafeConstructor().construct_object(node)
    except (ValueError, LookupError) as e:
        raise _UnusualError from e


def _literal(text: str) -> Any:  # noqa: ANN401 - any JSON value
    """Return the value of ``text`` in an INI file: a literal of Python, or else the text itself."""
    if _NO_LITERAL.fullmatch(text):
        return text
    try:
        with warnings.catch_warnings(action="ignore"):
            value = ast.literal_eval(text)
    except (ValueError, SyntaxError):
        return text
    except (TypeError, MemoryError, RecursionError) as e:
        raise _UnusualError from e
    return _as_json(value)


def _as_json(value: object) -> Any:  # noqa: ANN401 - any JSON value
    if isinstance(value, list | tuple):
        return list(map(_as_json, value))
    if isinstance(value, dict):
        _require(all(isinstance(key, str) for key in value))
        return {key: _as_json(value[key]) for key in sorted(value)}
    _require(value is None or isinstance(value, str | int | float))
    return value
