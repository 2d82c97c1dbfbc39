"""Read a list of hosts as people type or paste it: with commas, blanks, line ends, comments and ranges."""

from __future__ import annotations

import ipaddress
import re
from typing import TYPE_CHECKING

from scaler.errors import InputError
from scaler.inventory import ranges

if TYPE_CHECKING:
    from collections.abc import Iterable

MAX_HOSTS = 10_000
_COMMENT = re.compile(r"(?<!\S)#[^\r\n]*")
# 192.0.2.21-23, or 192.0.2.21-192.0.2.23.
_ADDRESS_RANGE = re.compile(r"(?P<first>(?P<network>(?:\d+\.){3})\d+)(?:-|\.\.)(?P<last>[\d.]+)", re.ASCII)
_NAME_RANGES = re.compile(r"(?:[^\[\]]|\[(?:\d{1,9}:\d{1,9}|[a-z]:[a-z])(?::[1-9]\d{0,8})?\])*", re.ASCII)
_EXAMPLES = "write a range like 192.0.2.21-23, w[01:03], or w[1:3]=192.0.2.21-23"


def split(texts: Iterable[str]) -> list[str]:
    """Return each host of ``texts``, as a name, an address, or NAME=ADDRESS; raises InputError for a wrong range."""
    hosts: list[str] = []
    for text in texts:
        plain = _COMMENT.sub("", text.replace("\ufeff", ""))
        plain = "=".join(part.strip(" \t") for part in plain.split("="))
        for word in plain.replace(",", " ").split():
            hosts += _expand_pair(word) if "=" in word else _expand(word)
            _must_be_few(word, len(hosts))
    return hosts


def _must_be_few(word: str, count: int) -> None:
    if count > MAX_HOSTS:
        raise InputError(f"{word}: the list has more than {MAX_HOSTS} hosts", hint=_EXAMPLES)


def _expand_pair(word: str) -> list[str]:
    names, addresses = map(_expand, word.split("=", 1))
    if len(names) != len(addresses):
        raise InputError(f"{word}: the numbers of names and addresses differ", hint=_EXAMPLES)
    return [f"{name}={address}" for name, address in zip(names, addresses, strict=True)]


def _expand(word: str) -> list[str]:
    if found := _ADDRESS_RANGE.fullmatch(word):
        hosts = _addresses(found)
    elif _NAME_RANGES.fullmatch(word):
        _must_be_few(word, ranges.count(word, MAX_HOSTS))
        hosts = ranges.expand(word)
    else:
        raise InputError(f"{word}: not a host or a range", hint=_EXAMPLES)
    if not hosts:
        raise InputError(f"{word}: the range ends before it begins", hint=_EXAMPLES)
    return hosts


def _addresses(found: re.Match[str]) -> list[str]:
    end = found["last"] if "." in found["last"] else found["network"] + found["last"]
    try:
        first, last = ipaddress.IPv4Address(found["first"]), ipaddress.IPv4Address(end)
    except ValueError as e:
        raise InputError(f"{found[0]}: not a range of addresses", hint=_EXAMPLES) from e
    count = int(last) - int(first) + 1
    _must_be_few(found[0], count)
    return [str(first + offset) for offset in range(count)]
