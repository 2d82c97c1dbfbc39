"""Read the options of ``lab up`` that apply to all hosts, or to single ones."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence


def values_by_host[T](
    option: str, words: Sequence[str], hosts: Sequence[str], parse: Callable[[str], T]
) -> dict[str, T]:
    """Return the value of each of ``hosts`` that ``words`` name: VALUE for all of them, or HOST=VALUE, which wins."""
    values: dict[str, T] = {}
    for word in sorted(words, key=lambda word: "=" in word):
        host, _, text = word.rpartition("=")
        if host and host not in hosts:
            raise InputError(f"{option} {word}: the lab has no host {host}", hint=f"it has {', '.join(hosts)}")
        try:
            value = parse(text)
        except InputError as e:
            raise InputError(f"{option} {word}: {e.message}", hint=e.hint) from e
        values |= dict.fromkeys([host] if host else hosts, value)
    return values
