"""Look up a host's keys in a known_hosts file; paramiko's own reader takes quadratic time, for each connection."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

import paramiko
from paramiko.hostkeys import HostKeyEntry, InvalidHostKey

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

_HASHED = "|1|"


def keys_of(path: Path, name: str) -> list[paramiko.PKey]:
    """Return the first key of each type that the file has for ``name``; lines that paramiko cannot read are skipped."""
    keys = dict[str, paramiko.PKey]()
    for line in _lines_about(path, name) if path.exists() else ():
        with suppress(InvalidHostKey, paramiko.SSHException, ValueError):
            entry = HostKeyEntry.from_line(line)
            if entry and entry.key:
                keys.setdefault(entry.key.get_name(), entry.key)
    return list(keys.values())


def _lines_about(path: Path, name: str) -> Iterator[str]:
    with path.open(encoding="utf-8", errors="replace") as file:
        for line in map(str.strip, file):
            listed = line.split()[0].split(",") if name in line or _HASHED in line else ()
            if not line.startswith("#") and any(_is_for(each, name) for each in listed):
                yield line


def _is_for(listed: str, name: str) -> bool:
    if listed.startswith(_HASHED):
        # paramiko asserts the length of the salt.
        with suppress(ValueError, AssertionError):
            return paramiko.HostKeys.hash_host(name, listed) == listed
    return listed == name
