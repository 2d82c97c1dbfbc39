"""Find fields of configuration files that a version does not support; most components ignore them silently."""

from __future__ import annotations

import difflib
from typing import TYPE_CHECKING

from scaler.lint.rules import Check, Subject, Violation
from scaler.model.versions import facts, knows_field, reached

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.facts.components.model import ConfigFile, Setting
    from scaler.model.versions import Row

_FATAL, _IGNORED = "{} does not start with it", "{} reads past it, and it does nothing"


def _check(subject: Subject) -> Iterator[Violation]:
    for file in subject.component.files:
        if file.wrong:
            yield Violation(f"{file.place.file} {file.wrong}", file.place)
        elif file.kind in facts().kinds and file.kind != "containerd":
            yield from _of_kind(subject, file)
        elif subject.component.name == "etcd":
            yield from _of_etcd(subject, file)


def _of_kind(subject: Subject, file: ConfigFile) -> Iterator[Violation]:
    kind, names = facts().kinds[file.kind], set[str]()
    for field in file.fields:
        parent = field.name.rpartition(".")[0]
        row = kind.fields.get(field.name)
        found = list(_unknown(file.kind, field) if row is None else _judged(subject, field, row, kind.unknown))
        if found:
            names.add(field.name)
        if parent not in names:
            yield from found


def _unknown(kind: str, field: Setting) -> Iterator[Violation]:
    if knows_field(kind, field.name):
        return
    result = facts().kinds[kind]
    near = difflib.get_close_matches(field.name, [*result.base, *result.fields], n=1)
    does = _FATAL if result.unknown == "fatal" else _IGNORED
    yield Violation(
        f"no version knows the field {field.name}: {does.format(result.component)}",
        field.place,
        instead=f"did you mean {near[0]}?" if near else "",
    )


def _judged(subject: Subject, field: Setting, row: Row, unknown: str) -> Iterator[Violation]:
    fatal = (row.unknown or unknown) == "fatal"
    does = (_FATAL if fatal else _IGNORED).format(subject.component.name)
    if row.since and not reached(subject.at, row.since):
        yield Violation(
            f"the field {field.name} is known from {row.since} on only: {does}", field.place, row.since, row.instead
        )
    elif reached(subject.at, row.removed):
        message = f"the field {field.name} was removed in {row.removed}: {does}"
        yield Violation(message, field.place, row.removed, row.instead, not fatal)
    elif reached(subject.at, row.deprecated):
        message = f"the field {field.name} is deprecated since {row.deprecated}"
        yield Violation(message, field.place, row.deprecated, row.instead, True)


def _of_etcd(subject: Subject, file: ConfigFile) -> Iterator[Violation]:
    """Check etcd's own configuration file, whose options have the names of its flags."""
    for field in file.fields:
        row = facts().flag("etcd", field.name) if "." not in field.name else None
        if row is not None:
            yield from _judged(subject, field, row, "ignored")


CHECK = Check("fields", _check)
