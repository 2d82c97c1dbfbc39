"""Check the API versions of configuration files: with another kind, group or version, the component does not start."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.lint.rules import Check, Subject, Violation
from scaler.model.versions import facts, reached, there

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.facts.components.model import ConfigFile
    from scaler.model.versions import Kind


def _check(subject: Subject) -> Iterator[Violation]:
    name = subject.component.name
    wanted = {kind: row for kind, row in facts().kinds.items() if row.component == name and row.group}
    for file in subject.component.files if wanted else ():
        kind = wanted.get(file.kind)
        if file.wrong:
            continue
        if kind is None or file.group != kind.group:
            expected = ", ".join(f"{kind} of {row.group}" for kind, row in wanted.items())
            text = f"{file.kind or 'no kind'} of {file.group or 'no group'}"
            yield Violation(f"the file is {text}, {name} reads {expected}", file.place)
        else:
            yield from _version(subject, file, kind)


def _version(subject: Subject, file: ConfigFile, kind: Kind) -> Iterator[Violation]:
    if file.api is None:
        return
    api = file.api
    row = kind.apis.get(api.value)
    if row is None:
        known = ", ".join(version for version, each in kind.apis.items() if there(subject.at, each))
        yield Violation(f"no version knows {file.group}/{api.value}", api.place, instead=known)
    elif not there(subject.at, row):
        bound = f"removed in {row.removed}" if reached(subject.at, row.removed) else f"known from {row.since} on only"
        since = row.removed if reached(subject.at, row.removed) else row.since
        yield Violation(
            f"{file.group}/{api.value} is {bound}: {kind.component} does not start", api.place, since, row.instead
        )
    elif reached(subject.at, row.deprecated):
        until = f", and removed in {row.removed}" if row.removed else ""
        message = f"{file.group}/{api.value} is deprecated since {row.deprecated}{until}"
        yield Violation(message, api.place, row.deprecated, row.instead, True)
    for field in file.fields:
        if api.value in kind.not_in.get(field.name, ()):
            yield Violation(
                f"the field {field.name} is not in {file.group}/{api.value}, which is read strictly", field.place
            )


CHECK = Check("apis", _check)
