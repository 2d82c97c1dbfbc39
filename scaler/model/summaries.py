"""Shorten text about many hosts for people; programs and --verbose get all of it."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Self

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Sequence

# Up to this many hosts, nothing is shortened.
FEW = 8
# The shortest range of names, and the fewest similar messages that are folded.
_SEVERAL = 3
_NUMBERED = re.compile(r"(.*?)(\d+)(\D*)")
# What differs between hosts with the same fault: addresses, fingerprints, IDs, and measured values.
_DETAILS = re.compile(r"\b\d+(\.\d+){3}\b|SHA256:\S+|\b[0-9a-f]{12,}\b|\b[\d.]+ ?(s|[KMG]i?B|%)(?!\w)")
_LOGIN = re.compile(r" \(([^\s()]+@[^()]+)\): ")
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


def as_lines(parts: Iterable[str]) -> Summarized:
    """Return the ``parts`` that are not empty, one below the other, with their summaries."""
    parts = list(filter(None, parts))
    return Summarized("\n".join(parts), "\n".join(map(shown, parts)))


def without_name(name: str, message: str) -> str:
    """Return ``message`` for a line that begins with the host's ``name`` already; the login of an SSH error stays."""
    reason = message.removeprefix(f"{name}: ")
    login = _LOGIN.match(reason, len(name)) if reason.startswith(name) else None
    return f"{login[1]}: {reason[login.end() :]}" if login else reason


def host_list(names: Iterable[str], noun: str = "hosts") -> Summarized:
    """Return ``names`` with commas; the summary of many has ranges as in Ansible: ``200 hosts w[001:200]``."""
    every = list(dict.fromkeys(names))
    if len(every) <= FEW:
        return Summarized(", ".join(every))
    ranges = list(_ranges(every))
    named = ranges if len(ranges) <= FEW else [*ranges[:_SEVERAL], "..."]
    return Summarized(", ".join(every), f"{len(every)} {noun} {', '.join(named)}")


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


def by_host(messages: Iterable[tuple[str, str]], details: str = "--verbose shows each host") -> Summarized:
    """Return the ``messages``, each with the name of its host, as lines.

    Of messages that differ only in names, addresses and measured values, the summary has the first one and the hosts of
    the others. So each exception keeps its own line. If it leaves anything out, it ends with ``details``.
    """
    messages = list(messages)
    text, names = "\n".join(message for _, message in messages), {name for name, _ in messages}
    if len(names) <= FEW:
        return Summarized(text)
    lines = []
    for (_, first), *others in similar(messages):
        if len(others) < _SEVERAL or not others[0][0]:
            lines += [first, *(message for _, message in others)]
        else:
            lines += [first, f"  likewise: {shown(host_list(name for name, _ in others))}"]
    return Summarized(text, "\n".join([*lines, details] if details and len(lines) < len(messages) else lines))


def similar(messages: Sequence[tuple[str, str]]) -> list[list[tuple[str, str]]]:
    """Group the ``messages``, each with the name of its host, that differ only in names, addresses and values."""
    groups, names = dict[str, list[tuple[str, str]]](), {name for name, _ in messages}
    for name, message in messages:
        groups.setdefault(_pattern(name, message, names), []).append((name, message))
    return list(groups.values())


def _pattern(name: str, message: str, names: Collection[str]) -> str:
    """Return what similar messages have in common; further lines are logs, which always differ."""
    first = _DETAILS.sub("*", message.partition("\n")[0])
    return _WORD.sub(lambda word: "*" if word[0] in names else word[0].replace(name or "*", "*"), first)
