"""Merge an operator's fields and flags, for which scaler has no variable, into a component's file or unit."""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING, Any

import yaml

if TYPE_CHECKING:
    from collections.abc import Mapping

_PLAIN = re.compile(r"[\w@+=:,./-]+")
_CONTROL = re.compile(r"[\x00-\x1f\x7f]")


def with_fields(text: str, fields: Mapping[str, Any]) -> str:
    """Return the YAML ``text`` with ``fields`` added or replaced; null removes a field."""
    # Convert Ansible's own types of text and numbers to plain ones.
    plain = json.loads(json.dumps(fields))
    return yaml.safe_dump(_merged(yaml.safe_load(text), plain), sort_keys=False) if fields else text


def _merged(own: Mapping[str, Any], given: Mapping[str, Any]) -> dict[str, Any]:
    result = {**own, **given}
    for name, value in given.items():
        if isinstance(value, dict):
            result[name] = _merged(own[name] if isinstance(own.get(name), dict) else {}, value)
    return {name: value for name, value in result.items() if value is not None}


def with_flags(text: str, flags: Mapping[str, Any]) -> str:
    """Return a unit file with ``flags`` of its program added or replaced; their names have no leading dashes.

    A list repeats a flag; null removes it.
    """
    if not flags:
        return text
    before, start, rest = text.partition("\nExecStart=")
    command, end, after = re.split(r"((?<!\\)\n)", rest, maxsplit=1)
    program, *own = re.split(r"\s*\\\n\s*", command)
    kept = [flag for flag in own if re.split(r"[= ]", flag.removeprefix("--"), maxsplit=1)[0] not in flags]
    given = [
        _word(f"--{name}={str(each).lower() if isinstance(each, bool) else each}")
        for name, value in flags.items()
        for each in (value if isinstance(value, list) else [value])
        if each is not None
    ]
    return before + start + " \\\n  ".join([program, *kept, *given]) + end + after


def as_environment(setting: str) -> str:
    """Quote NAME=VALUE for Environment of systemd; one that is in quotes as a whole is written for systemd already."""
    return setting if setting.startswith(("'", '"')) else _quoted(setting)


def as_file_value(text: str) -> str:
    """Quote a value for an EnvironmentFile of systemd, in which % has no special meaning."""
    return '"' + re.sub(r'([\\"$`])', r"\\\1", text) + '"'


def _word(text: str) -> str:
    """Quote an argument for ExecStart of systemd, where $ also has a special meaning."""
    return _quoted(text).replace("$", "$$")


def _quoted(text: str) -> str:
    if _PLAIN.fullmatch(text):
        return text
    escaped = text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n").replace("\t", "\\t")
    return '"' + _CONTROL.sub(lambda found: f"\\x{ord(found[0]):02x}", escaped).replace("%", "%%") + '"'
