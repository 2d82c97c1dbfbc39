"""Ranges of hosts as Ansible expands them: ``w[01:20]``, ``rack[a:f]``, ``w[1:9:2]``, and several in one name."""

from __future__ import annotations

import math
import re
import string
from itertools import product
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Sequence

_BRACKETS = re.compile(r"[\[\]]")


def count(pattern: str, most: int) -> int:
    """Return the number of hosts in ``pattern``, or a number above ``most``, without expanding it."""
    # Ansible also iterates over the ranges before an empty one.
    return math.prod(len(_items(inside)[: most + 1]) or 1 for inside in _BRACKETS.split(pattern)[1::2])


def expand(pattern: str) -> list[str]:
    """Return the hosts of ``pattern``; check its ``count`` first."""
    if "[" not in pattern and "]" not in pattern:
        return [pattern]
    parts = [_texts(part) if number % 2 else [part] for number, part in enumerate(_BRACKETS.split(pattern))]
    return ["".join(each) for each in product(*parts)]


def without(pattern: str, name: str) -> list[str]:
    """Return the names that replace a range with the host ``name``: ranges of the others, and then ``name``."""
    if pattern == name or name not in expand(pattern):
        return []
    head, inside, tail = _BRACKETS.split(pattern, maxsplit=2)
    texts, step = _texts(inside), inside.split(":")[2:]
    number = next(n for n, text in enumerate(texts) if name in expand(head + text + tail))
    before, after = (_as_range(side, step) for side in (texts[:number], texts[number + 1 :]))
    own = head + texts[number] + tail
    # The other hosts keep their order.
    inner = without(own, name)[:-1]
    return [*(head + each + tail for each in before), *inner, *(head + each + tail for each in after), name]


def _as_range(texts: Sequence[str], step: Sequence[str]) -> list[str]:
    return [f"[{':'.join([texts[0], texts[-1], *step])}]"] if texts[1:] else list(texts)


def _texts(inside: str) -> list[str]:
    first = inside.partition(":")[0]
    return [str(item).zfill(len(first) if first.startswith("0") else 0) for item in _items(inside)]


def _items(inside: str) -> Sequence[int | str]:
    """Return the items of a range; other text in brackets, like an IPv6 address, is its only item."""
    letters = string.ascii_letters
    try:
        first, last, step = inside.split(":") if inside.count(":") > 1 else (*inside.split(":"), "1")
        if first and last and first in letters and last in letters:
            return letters[letters.index(first) : letters.index(last) + 1 : int(step)]
        return range(int(first or 0), int(last) + 1, int(step))
    except ValueError:
        return [inside]
