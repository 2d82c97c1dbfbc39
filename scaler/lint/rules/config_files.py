"""Check the API versions and the fields of configuration files."""

from __future__ import annotations

import difflib
from typing import TYPE_CHECKING

from scaler.lint.rules import LintCheck, LintFinding, LintSubject, defect
from scaler.model.versions import exists_in, facts, knows_field, reached

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.clients.probes.components.model import ConfigFile, Setting
    from scaler.model.versions import ConfigKind, VersionRow


def _check_apis(subject: LintSubject) -> Iterator[LintFinding]:
    """Check the API versions of files: with another kind, group or version, the component does not start."""
    name = subject.component.name
    wanted = {kind: row for kind, row in facts().kinds.items() if row.component == name and row.group}
    for file in subject.component.files if wanted else ():
        kind = wanted.get(file.kind)
        if file.error:
            continue
        if kind is None or file.group != kind.group:
            expected = ", ".join(f"{kind} of {row.group}" for kind, row in wanted.items())
            actual = f"{file.kind or 'no kind'} of {file.group or 'no group'}"
            yield defect(f"the file is {actual}, {name} reads {expected}", file.place)
        else:
            yield from _check_api_version(subject, file, kind)


def _check_api_version(subject: LintSubject, file: ConfigFile, kind: ConfigKind) -> Iterator[LintFinding]:
    if file.api is None:
        return
    api = file.api
    row = kind.apis.get(api.value)
    if row is None:
        known = ", ".join(version for version, each in kind.apis.items() if exists_in(subject.at, each))
        yield defect(f"no version knows {file.group}/{api.value}", api.place, instead=known)
    elif not exists_in(subject.at, row):
        bound = f"removed in {row.removed}" if reached(subject.at, row.removed) else f"known from {row.since} on only"
        since = row.removed if reached(subject.at, row.removed) else row.since
        yield defect(
            f"{file.group}/{api.value} is {bound}: {kind.component} does not start", api.place, since, row.instead
        )
    elif reached(subject.at, row.deprecated):
        until = f", and removed in {row.removed}" if row.removed else ""
        message = f"{file.group}/{api.value} is deprecated since {row.deprecated}{until}"
        yield defect(message, api.place, row.deprecated, row.instead, warning=True)
    for field in file.fields:
        if api.value in kind.not_in.get(field.name, ()):
            yield defect(
                f"the field {field.name} is not in {file.group}/{api.value}, which is read strictly", field.place
            )


_FATAL, _IGNORED = "{} does not start with it", "{} ignores it"


def _check_fields(subject: LintSubject) -> Iterator[LintFinding]:
    """Find fields of configuration files that a version does not support; most components ignore them silently."""
    for file in subject.component.files:
        if file.error:
            yield defect(f"{file.place.file} {file.error}", file.place)
        elif file.kind in facts().kinds and file.kind != "containerd":
            yield from _check_fields_of_kind(subject, file)
        elif subject.component.name == "etcd":
            yield from _check_etcd_fields(subject, file)


def _check_fields_of_kind(subject: LintSubject, file: ConfigFile) -> Iterator[LintFinding]:
    kind, names = facts().kinds[file.kind], set[str]()
    for field in file.fields:
        parent = field.name.rpartition(".")[0]
        row = kind.fields.get(field.name)
        found = list(
            _check_unknown_field(file.kind, field) if row is None else _check_field(subject, field, row, kind.unknown)
        )
        if found:
            names.add(field.name)
        if parent not in names:
            yield from found


def _check_unknown_field(kind: str, field: Setting) -> Iterator[LintFinding]:
    if knows_field(kind, field.name):
        return
    schema = facts().kinds[kind]
    near = difflib.get_close_matches(field.name, [*schema.base, *schema.fields], n=1)
    effect = _FATAL if schema.unknown == "fatal" else _IGNORED
    yield defect(
        f"no version knows the field {field.name}: {effect.format(schema.component)}",
        field.place,
        instead=f"did you mean {near[0]}?" if near else "",
    )


def _check_field(subject: LintSubject, field: Setting, row: VersionRow, unknown: str) -> Iterator[LintFinding]:
    fatal = (row.unknown or unknown) == "fatal"
    effect = (_FATAL if fatal else _IGNORED).format(subject.component.name)
    if row.since and not reached(subject.at, row.since):
        yield defect(
            f"the field {field.name} is known from {row.since} on only: {effect}", field.place, row.since, row.instead
        )
    elif reached(subject.at, row.removed):
        message = f"the field {field.name} was removed in {row.removed}: {effect}"
        yield defect(message, field.place, row.removed, row.instead, warning=not fatal)
    elif reached(subject.at, row.deprecated):
        message = f"the field {field.name} is deprecated since {row.deprecated}"
        yield defect(message, field.place, row.deprecated, row.instead, warning=True)


def _check_etcd_fields(subject: LintSubject, file: ConfigFile) -> Iterator[LintFinding]:
    """Check etcd's own configuration file, whose options have the names of its flags."""
    for field in file.fields:
        row = facts().flag("etcd", field.name) if "." not in field.name else None
        if row is not None:
            yield from _check_field(subject, field, row, "ignored")


CHECKS = (LintCheck("apis", _check_apis), LintCheck("fields", _check_fields))
