"""Look up a host's keys in a known_hosts file; paramiko's own reader takes quadratic time, for each connection."""

from __future__ import annotations

import re
from contextlib import suppress
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING

import paramiko
from paramiko.hostkeys import HostKeyEntry, InvalidHostKey

from scaler.clients.local.files import replace, write_atomically

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator
    from pathlib import Path

_HASHED = "|1|"
_PLAIN_LINE = re.compile(r"(?m)^[ \t]*([^\s#@*?!]+)[ \t]+((?:ssh|ecdsa)-\S+)[ \t]+(\S+)")
_REVOKED = re.compile(r"(?m)^[ \t]*@revoked[ \t]+\S+[ \t]+\S+[ \t]+(\S+)")


def keys_of(path: Path, name: str) -> list[paramiko.PKey]:
    """Return the first key of each type that the file has for ``name``."""
    keys = dict[str, paramiko.PKey]()
    for key in all_keys_of(path, name):
        keys.setdefault(key.get_name(), key)
    return list(keys.values())


def all_keys_of(path: Path, name: str) -> list[paramiko.PKey]:
    """Return the keys that the file has for ``name``; lines that paramiko cannot read are skipped."""
    keys = []
    for line in _lines_about(path, name) if path.is_file() else ():
        with suppress(InvalidHostKey, paramiko.SSHException, ValueError):
            entry = HostKeyEntry.from_line(" ".join(line.split()))
            if entry and entry.key:
                keys.append(entry.key)
    return keys


def has_authority(path: Path) -> bool:
    """Return whether the file has a CA for the certificates of hosts."""
    return path.is_file() and b"@cert-authority" in path.read_bytes()


def revoked_keys(path: Path) -> set[str]:
    """Return the keys that the file marks as revoked, in base64."""
    return set(_REVOKED.findall(path.read_text(encoding="utf-8", errors="replace"))) if path.is_file() else set()


def has_any_name(line: str, names: Collection[str]) -> bool:
    """Return whether a line is for one of ``names``, which it may have hashed."""
    if line.startswith(_HASHED):
        return any(_is_for(line.split(maxsplit=1)[0], name) for name in names)
    return any(each in names for each in line.partition(" ")[0].split(","))


def copy_other_hosts(source: Path, target: Path) -> int:
    """Append the keys of hosts that only ``source`` has to ``target``, and return their number.

    Patterns, CAs and revoked keys are left out.
    """
    present = target.read_bytes() if target.exists() else b""
    known = {line.partition(" ")[0] for line in present.decode(errors="replace").splitlines()}
    text = source.read_text(encoding="utf-8", errors="replace")
    revoked = revoked_keys(source)
    lines = []
    for listed, kind, key in _PLAIN_LINE.findall(text):
        names = [name for name in listed.split(",") if name not in known and not has_any_name(name, known)]
        if names and key not in revoked:
            lines.append(f"{','.join(names)} {kind} {key}\n")
    added = "".join(lines).encode()
    if not target.exists():
        write_atomically(target, added)
    elif added:
        separator = b"\n" if present and not present.endswith(b"\n") else b""
        replace(target, present + separator + added)
    return len(lines)


def _lines_about(path: Path, name: str) -> Iterator[str]:
    with path.open(encoding="utf-8", errors="replace") as file:
        for line in map(str.strip, file):
            if not line or line.startswith("#"):
                continue
            listed = line.split(maxsplit=1)[0].split(",")
            matching = [each for each in listed if _is_for(each.removeprefix("!"), name)]
            if matching and not any(each.startswith("!") for each in matching):
                yield line


def _is_for(listed: str, name: str) -> bool:
    if listed.startswith(_HASHED):
        # paramiko asserts the length of the salt.
        with suppress(ValueError, AssertionError):
            return paramiko.HostKeys.hash_host(name, listed) == listed
    if "*" in listed or "?" in listed:
        return fnmatchcase(name.lower(), listed.lower().replace("[", "[[]"))
    return listed.lower() == name.lower()
