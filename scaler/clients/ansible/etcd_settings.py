"""Turn ``etcd_config``, which has the fields of etcd's YAML file, into the flags and variables of a member."""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING, Any

from scaler.clients.ansible.extra_settings import as_file_value

if TYPE_CHECKING:
    from collections.abc import Mapping

# The sections of etcd's file, with the prefix that their fields have as flags.
SECTIONS = {"client-transport-security": "", "peer-transport-security": "peer-"}
_RENAMED = {
    "allowed-hostname": "client-cert-allowed-hostname",
    "peer-allowed-cn": "peer-cert-allowed-cn",
    "peer-allowed-hostname": "peer-cert-allowed-hostname",
}
# etcd.service has these. etcd refuses to start if one is a variable too.
_IN_UNIT = re.compile(r"data-dir|(peer-)?(cert-file|key-file|trusted-ca-file|client-cert-auth)")
# The file has these in nanoseconds, while a flag needs a unit.
_DURATION = re.compile(r"(?!heartbeat-|election-|proxy-).*-(time|timeout|interval|duration)")
_PLAIN = re.compile(r"[\w@+=:,./-]*")


def unit_flags(config: Mapping[str, Any]) -> dict[str, str | None]:
    """Return the flags of ``config`` that replace those of etcd.service; None removes one."""
    return {name: value for name, value in _flags(config).items() if _IN_UNIT.fullmatch(name)}


def with_variables(text: str, config: Mapping[str, Any]) -> str:
    """Return the environment file ``text`` with the other flags of ``config`` added or replaced; null removes one."""
    given = {
        f"ETCD_{re.sub('[^A-Z0-9]', '_', name.upper())}": value
        for name, value in _flags(config).items()
        if not _IN_UNIT.fullmatch(name)
    }
    kept = [line for line in text.splitlines() if line.partition("=")[0] not in given]
    added = [f"{k}={v if _PLAIN.fullmatch(v) else as_file_value(v)}" for k, v in given.items() if v is not None]
    return "\n".join([*kept, *added, ""])


def _flags(config: Mapping[str, Any]) -> dict[str, str | None]:
    flags = {}
    # Convert Ansible's own types of text and numbers to plain ones.
    for key, given in json.loads(json.dumps(config)).items():
        fields = given.items() if key in SECTIONS and isinstance(given, dict) else [(key, given)]
        for field, value in fields:
            name = SECTIONS.get(key, "") + field
            unit = "ns" if type(value) is int and _DURATION.fullmatch(name) else ""
            flags[_RENAMED.get(name, name)] = None if value is None else _text(value) + unit
    return flags


def _text(value: object) -> str:
    if isinstance(value, list):
        return ",".join(map(_text, value))
    return value if isinstance(value, str) else json.dumps(value)
