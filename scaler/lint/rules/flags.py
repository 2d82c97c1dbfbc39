"""Find flags that a version no longer supports, or does not support yet: a component exits on any unknown flag."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.lint.rules import Check, Subject, Violation
from scaler.model.versions import facts, reached

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.facts.components.model import Setting
    from scaler.model.versions import Row


def _check(subject: Subject) -> Iterator[Violation]:
    name = subject.component.name
    for setting in subject.component.flags:
        row = facts().flag(name, setting.name)
        if row is not None:
            yield from _judged(subject, setting, row)


def _judged(subject: Subject, setting: Setting, row: Row) -> Iterator[Violation]:
    # etcd warns of an unknown variable and continues.
    variable = setting.source == "variable"
    result = f"ETCD_{setting.name.replace('-', '_').upper()}" if variable else setting.display_name
    end = "it is not read any more" if variable else f"an unknown flag ends {subject.component.name}"
    if reached(subject.at, row.removed):
        yield Violation(
            f"{result} was removed in {row.removed}: {end}", setting.place, row.removed, row.instead, variable
        )
    elif row.since and not reached(subject.at, row.since):
        yield Violation(
            f"{result} is known from {row.since} on only: {end}", setting.place, row.since, row.instead, variable
        )
    elif reached(subject.at, row.deprecated):
        until = f", and removed in {row.removed}" if row.removed else ""
        yield Violation(
            f"{result} is deprecated since {row.deprecated}{until}", setting.place, row.deprecated, row.instead, True
        )


CHECK = Check("flags", _check)
