"""Set and delete variables of an inventory; only their lines change."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import TYPE_CHECKING, Any

import yaml

from scaler.clients.local import text
from scaler.errors import InputError
from scaler.inventory.editing.yaml_file import pairs
from scaler.inventory.sources import Sources
from scaler.model.component_versions import VARIABLES

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from scaler.inventory.entries import WrittenVariable
    from scaler.model.inventory import Cluster, Settings

_ENDPOINT = "api_endpoint"
_VERSIONS = (*VARIABLES.values(), "coredns_image")
_NULLS = ("", "null", "~")
_LINE = re.compile(r"[^\r\n]*(\r\n|\r|\n|\Z)")


def with_endpoint(cluster: Cluster, wanted: Settings) -> dict[Path, str]:
    """Return the new text of each file; written in this order, the inventory is valid after each file."""
    names = [_ENDPOINT, "masters_are_loadbalancers", "vip"]
    values = {name: getattr(wanted, name) for name in names if getattr(wanted, name) != getattr(cluster.settings, name)}
    if not values:
        return {}
    files = Sources(cluster.hosts_file, cluster.directory)
    written = {name: each for name in (_ENDPOINT, *values) for each in _definition(cluster, files, name, wanted)}
    main = written[_ENDPOINT].path
    # vip is valid only with its api_endpoint, so a variable in another file moves to the file of api_endpoint.
    edits = [
        (written[name], name, v if written[name].path == main else None)
        for name, v in values.items()
        if name in written
    ]
    edits += [
        (written[_ENDPOINT], name, v)
        for name, v in values.items()
        if v and (name not in written or written[name].path != main)
    ]
    contents: dict[Path, str] = {}
    # From the end of each file, so that the lines of the other edits keep their numbers.
    for at, name, value in sorted(edits, key=lambda edit: (edit[0].path == main, -edit[0].line)):
        contents[at.path] = _edit(contents.get(at.path) or text.read(at.path), at, name, value or None)
    return contents


def with_versions(cluster: Cluster, wanted: Settings) -> dict[Path, str]:
    """Return the new text of each file that has a version which differs in ``wanted``."""
    names = [name for name in _VERSIONS if getattr(wanted, name) != getattr(cluster.settings, name)]
    files, contents = Sources(cluster.hosts_file, cluster.directory), dict[Path, str]()
    for at in (each for name in names for each in _definition(cluster, files, name, wanted)):
        value = getattr(wanted, at.name) or None
        contents[at.path] = _edit(contents.get(at.path) or text.read(at.path), at, at.name, value)
    return contents


def with_unset(cluster: Cluster, values: Mapping[str, str | bool]) -> dict[Path, str]:
    """Return the new text of each file that gets one of ``values``: in place of a null, or after ``cluster_name``."""
    files = Sources(cluster.hosts_file, cluster.directory)
    edits = []
    for name, value in values.items():
        places = files.definitions(name) or files.definitions("cluster_name")
        if len(places) != 1:
            raise InputError(f"scaler finds no single place for {name} in the files of {cluster.hosts_file}")
        if places[0].name == name and (places[0].text or "").split("#")[0].strip().lower() not in _NULLS:
            raise InputError(f"{places[0].place}: {name} has a value now")
        edits.append((places[0], name, value))
    contents: dict[Path, str] = {}
    # From the end of each file, so that the lines of the other edits keep their numbers.
    for at, name, value in reversed(sorted(edits, key=lambda edit: edit[0].line)):  # noqa: C413 - also reverses equals
        contents[at.path] = _edit(contents.get(at.path) or text.read(at.path), at, name, value)
    return contents


def with_keys(cluster: Cluster, name: str, values: Mapping[str, str | bool | None]) -> dict[Path, str]:
    """Return the new text of the file with the mapping ``name``, which gets ``values``; None deletes a key."""
    found = Sources(cluster.hosts_file, cluster.directory).definitions(name)
    if len(found) != 1 or not pairs(found[0].value):
        raise InputError(
            f"scaler finds no single mapping {name} that it can edit in the files of {cluster.hosts_file}",
            hint=f"set {name} once, in {cluster.directory}/group_vars/all.yml; then run the same command again",
        )
    variable = found[0]
    content = text.read(variable.path)
    for key, value in values.items():
        present = _keys_of(content, variable)
        if key in present or value is not None:
            last = list(present.values())[-1]
            content = _edit(content, present.get(key, last), key, value)
    return {variable.path: content}


def _keys_of(content: str, variable: WrittenVariable) -> dict[str, WrittenVariable]:
    """Return the entries of the mapping ``variable`` in ``content``, the text of its file."""
    keys = {}
    for _, name, mapping in _entries(_compose(content)):
        if (name.value, name.start_mark.line + 1) == (variable.name, variable.line):
            for key, value in pairs(mapping):
                place = f"{variable.path}:{key.start_mark.line + 1}"
                keys[key.value] = variable._replace(name=key.value, place=place, value=value)
    return keys


def files_with_versions(cluster: Cluster) -> list[Path]:
    """Return the files that set versions."""
    files = Sources(cluster.hosts_file, cluster.directory)
    return [each.path for name in _VERSIONS for each in files.definitions(name)]


def _definition(cluster: Cluster, files: Sources, name: str, wanted: Settings) -> list[WrittenVariable]:
    """Return the one definition of ``name``, or none if the variable is not set."""
    found, present = files.definitions(name), getattr(cluster.settings, name)
    home = cluster.directory / "group_vars/all.yml" if files.own is None else files.own_file
    hint = f"set {name} once, as plain text, in {home}; then run the same command again"
    if found[1:]:
        raise InputError(f"{name} is set more than once: {found[0].place}, {found[1].place}", hint=hint)
    if present and not found:
        raise InputError(f"{name} is in no file of {cluster.hosts_file} that scaler can edit", hint=hint)
    for each in found if name != "masters_are_loadbalancers" else ():
        value = (each.text or "").split("#")[0].strip().strip("\"'").lower()
        if value not in {present, f"v{present}", getattr(wanted, name), *_NULLS}:
            raise InputError(f"{each.place}: {name} is not written as {present or 'an empty value'}", hint=hint)
    return found


def _edit(content: str, at: WrittenVariable, name: str, value: object) -> str:
    """Return ``content`` with ``value`` for the variable ``at``; None deletes it, and another ``name`` follows it."""
    key, start, end, flow = _locate(content, at)
    ini, old = isinstance(at.value, str), content[start:end]
    line = max(content.rfind("\n", 0, key), content.rfind("\r", 0, key)) + 1
    rest = next(_LINE.finditer(content, end))
    if value is None and flow:
        comma = re.match(r"\s*, ?", content[end:])
        return (
            content[:key] + content[end + comma.end() :]
            if comma
            else re.sub(r",\s*\Z", "", content[:key]) + content[end:]
        )
    if value is None:
        return (
            content[:line] + (content[line:key] + rest[0].lstrip() if rest[0].strip() else "") + content[rest.end() :]
        )
    # Without quotes, YAML could read an IPv6 address as a list or a number.
    quote = old[0] if old.startswith(("'", '"')) else '"' * (flow or str(value).count(":") > 1)
    new = f"{quote}{value}{quote}" if isinstance(value, str) else str(value) if ini else json.dumps(value)
    if name == at.name:
        return content[:start] + " " * (not old and not ini) + new + content[end:]
    if flow:
        return f'{content[:end]}, "{name}": {new}{content[end:]}'
    newline = next(_LINE.finditer(content))[1] or "\n"
    added = f"{newline}{content[line:key]}{name}{'=' if ini else ': '}{new}"
    return content[: rest.start(1)] + added + content[rest.start(1) :]


def _locate(content: str, at: WrittenVariable) -> tuple[int, int, int, bool]:
    """Return where the name begins, where the value begins and ends, and whether both are between braces."""
    if isinstance(at.value, str):
        line = list(_LINE.finditer(content))[at.line - 1]
        if found := re.compile(rf"\s*({at.name})[ \t]*=[ \t]*([^\s#]*)").match(content, *line.span()):
            return found.start(1), *found.span(2), False
    else:
        for parent, key, value in _entries(_compose(content)):
            start, end = value.start_mark.index, value.end_mark.index
            if (key.value, key.start_mark.line + 1) == (at.name, at.line) and not re.match(
                "[&!|>]", content[start:end]
            ):
                return key.start_mark.index, start, end, bool(parent.flow_style)
    raise InputError(
        f"{at.place}: scaler cannot edit {at.name} in this form",
        hint="write it as plain text on its own line, without an anchor or a tag; then run the same command again",
    )


def _compose(content: str) -> yaml.Node | None:
    # The loader in Python, whose marks count characters. Unlike Ansible's, it accepts no tabs.
    return yaml.compose(content.replace("\t", " "), Loader=yaml.SafeLoader)


def _entries(node: Any) -> Iterator[tuple[Any, Any, Any]]:  # noqa: ANN401 - any kind of node
    for key, value in pairs(node):
        yield node, key, value
        yield from _entries(value)
