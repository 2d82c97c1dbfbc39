"""Find values that a version rejects, or interprets in another way: plugins, proxy modes, providers, runtimes."""

from __future__ import annotations

import fnmatch
from typing import TYPE_CHECKING

from scaler.lint.rules import Check, Subject, Violation
from scaler.model.versions import facts, reached

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.facts.components.model import Setting
    from scaler.model.versions import Row


def _check(subject: Subject) -> Iterator[Violation]:
    component = subject.component
    of_flags = facts().values.get(component.name, {})
    for flag in component.flags:
        yield from _judged(subject, flag, of_flags.get(flag.name, {}))
    for file in component.files:
        of_fields = facts().values.get(file.kind, {})
        for field in file.fields:
            yield from _judged(subject, field, of_fields.get(field.name, {}))


def _is(value: str, pattern: str) -> bool:
    if pattern.startswith("!"):
        return value not in {pattern[1:], ""}
    return fnmatch.fnmatchcase(value, pattern)


def _judged(subject: Subject, setting: Setting, rows: dict[str, Row]) -> Iterator[Violation]:
    for item in setting.items:
        for pattern, row in rows.items():
            if _is(item, pattern):
                yield from _value(subject, setting, item, row)


def _value(subject: Subject, setting: Setting, item: str, row: Row) -> Iterator[Violation]:
    text, name = f"{setting.display_name} {item}", subject.component.name
    if reached(subject.at, row.removed):
        yield Violation(
            f"{text}: not taken from {row.removed} on; {name} does not start", setting.place, row.removed, row.instead
        )
        return
    if row.since and not reached(subject.at, row.since):
        yield Violation(
            f"{text}: taken from {row.since} on only; {name} does not start", setting.place, row.since, row.instead
        )
        return
    if reached(subject.at, row.changed) and not reached(subject.now, row.changed):
        yield Violation(
            f"{text}: means something else from {row.changed} on", setting.place, row.changed, row.instead, True
        )
    if reached(subject.at, row.deprecated):
        until = f", and not taken from {row.removed} on" if row.removed else ""
        message = f"{text}: deprecated since {row.deprecated}{until}"
        yield Violation(message, setting.place, row.deprecated, row.instead, True)


CHECK = Check("values", _check)
