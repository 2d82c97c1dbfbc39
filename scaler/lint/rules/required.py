"""Find missing flags without which a component does not start, or differs from those on other hosts."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.lint.rules import Check, Subject, Violation
from scaler.model.versions import facts, there

if TYPE_CHECKING:
    from collections.abc import Iterator


def _check(subject: Subject) -> Iterator[Violation]:
    component = subject.component
    # A single file that was read without its unit does not show the flags.
    if not component.flags:
        return
    for row in facts().required:
        if row.component != component.name or not there(subject.at, row) or component.flag(row.flag):
            continue
        if row.where and not component.flag(row.where):
            continue
        until = f" until {row.removed}" if row.removed else ""
        what = "is not all there without it" if row.unknown == "ignored" else "does not start without it"
        message = f"--{row.flag} is missing: from {row.since or '1.20'} on{until} {component.name} {what}"
        yield Violation(message, component.place, row.since, row.instead, row.unknown == "ignored")


CHECK = Check("required", _check)
