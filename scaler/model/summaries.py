"""Shorten text about many hosts for people; programs and --verbose get all of it."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Self

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator

# Up to this many hosts, nothing is shortened.
FEW = 8
# The shortest range of names, and the fewest similar messages that are folded.
_SEVERAL = 3
_NUMBERED = re.compile(r"(.*?)(\d+)(\D*)")
# What differs between hosts with the same fault: addresses, fingerprints, IDs, and measured values.
_DETAILS = re.compile(r"\b\d+(\.\d+){3}\b|SHA256:\S+|\b[0-9a-f]{12,}\b|\b[\d.]+ ?(s|[KMG]i?B|%)(?!\w)")
_WORD = re.compile(r"[\w-]+(?:\.[\w-]+)*")


class Summarized(str):
    """Text with a shorter ``summary``, which text output prints without ``--verbose``; ``+`` keeps both."""

    __slots__ = ("summary",)
    summary: str

    def __new__(cls, text: str, summary: str = "") -> Self:
        """Return ``text`` with its summary."""
        self = super().__new__(cls, text)
        self.summary = summary or str(text)
        return self

    def __add__(self, other: str) -> Summarized:
        """Append ``other`` to the text and to its summary."""
        return Summarized(f"{self}{other}", shown(self) + shown(other))

    def __radd__(self, other: str) -> Summarized:
        """Prepend ``other`` to the text and to its summary."""
        return Summarized(other) + self


def shown(text: str, *, verbose: bool = False) -> str:
    """Return what people get to see of ``text``."""
    return text.summary if isinstance(text, Summarized) and not verbose else str(text)


def host_list(names: Iterable[str]) -> Summarized:
    """Return ``names`` with commas; the summary of many has ranges as in Ansible: ``w[001:200] (200 hosts)``."""
    every = list(dict.fromkeys(names))
    if len(every) <= FEW:
        return Summarized(", ".join(every))
    ranges = list(_ranges(every))
    named = ranges if len(ranges) <= FEW else [*ranges[:_SEVERAL], "..."]
    return Summarized(", ".join(every), f"{', '.join(named)} ({len(every)} hosts)")


def _ranges(names: Iterable[str]) -> Iterator[str]:
    series = dict[tuple[str, str], list[str]]()
    for name in names:
        found = _NUMBERED.fullmatch(name)
        before, number, after = found.groups() if found else (name, "", "")
        series.setdefault((before, after), []).append(number)
    for (before, after), numbers in series.items():
        runs = list[list[str]]()
        for number in sorted(numbers, key=lambda each: (len(each), each)):
            if runs and runs[-1][-1] and number == str(int(runs[-1][-1]) + 1).zfill(len(runs[-1][0])):
                runs[-1].append(number)
            else:
                runs.append([number])
        for run in runs:
            parts = run if len(run) < _SEVERAL else [f"[{run[0]}:{run[-1]}]"]
            yield from (f"{before}{part}{after}" for part in parts)


def by_host(messages: Iterable[tuple[str, str]]) -> Summarized:
    """Return the ``messages``, each with the name of its host, as lines.

    Of messages that differ only in names, addresses and measured values, the summary has the first one and the hosts of
    the others. So each exception keeps its own line.
    """
    messages = list(messages)
    text, names = "\n".join(message for _, message in messages), {name for name, _ in messages}
    if len(names) <= FEW:
        return Summarized(text)
    groups = dict[str, list[tuple[str, str]]]()
    for name, message in messages:
        groups.setdefault(_pattern(name, message, names), []).append((name, message))
    lines = []
    for (_, first), *others in groups.values():
        if len(others) < _SEVERAL:
            lines += [first, *(message for _, message in others)]
        else:
            lines += [first, f"  likewise: {shown(host_list(name for name, _ in others))}"]
    return Summarized(text, "\n".join(lines))


def _pattern(name: str, message: str, names: Collection[str]) -> str:
    """Return what similar messages have in common; further lines are logs, which always differ."""
    first = _DETAILS.sub("*", message.partition("\n")[0])
    return _WORD.sub(lambda word: "*" if word[0] in names else word[0].replace(name, "*"), first)
