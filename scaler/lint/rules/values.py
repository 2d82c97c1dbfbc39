"""Check the values of settings: defaults that change, feature gates, and values that a version rejects."""

from __future__ import annotations

import fnmatch
import re
from typing import TYPE_CHECKING

from scaler.lint.rules import LintCheck, LintFinding, LintSubject, defect
from scaler.model.versions import facts, reached

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.clients.probes.components.model import Component, Location, Setting
    from scaler.model.versions import Default, VersionRow

# A list of CPUs, or an amount above zero, as a flag or a field.
_RESERVED_CPU = re.compile(
    r"(reserved-cpus|reservedSystemCPUs)=.|(kube|system)(-reserved=.*|Reserved\.)cpu\s*=[^,]*[1-9]"
)


def _default_applies(subject: LintSubject, row: Default) -> bool:
    component, machine = subject.component, subject.machine
    if row.component != component.name or not reached(subject.at, row.since):
        return False
    # The setting may be in the unit or in the configuration file, and only one of them may have been read.
    known = bool(component.files or not row.field) if component.flags else bool(row.field and component.files)
    if not known or component.value(row.flag, row.field):
        return False
    if row.where and not component.flag(row.where):
        return False
    if row.cgroup and (machine is None or machine.cgroup != row.cgroup):
        return False
    return row.effect != "changed" or not reached(subject.now, row.since)


def _check_defaults(subject: LintSubject) -> Iterator[LintFinding]:
    """Find settings that are not set, and whose default changes with the version."""
    for row in facts().defaults:
        if _default_applies(subject, row):
            name = row.field or f"--{row.flag}"
            message = f"{name} is not set: from {row.since} on that means {row.means}"
            if row.effect == "fatal":
                message += f", and {row.component} does not start on this host"
            where = subject.component.files[0].place if row.field and subject.component.files else None
            place = where or subject.component.place
            yield defect(message, place, row.since, row.instead, warning=row.effect != "fatal")


def feature_gates(component: Component) -> Iterator[tuple[str, str, Location]]:
    """Yield each feature gate with its value; etcd has its own gates."""
    if component.name in {"etcd", "containerd"}:
        return
    for setting in component.settings:
        if setting.source == "flag" and setting.name == "feature-gates":
            for item in setting.items:
                gate, _, value = item.partition("=")
                yield gate, value, setting.place
        elif setting.source == "field" and setting.name.startswith("featureGates."):
            yield setting.name.partition(".")[2], setting.value, setting.place


def _check_gates(subject: LintSubject) -> Iterator[LintFinding]:
    """Find feature gates that a version does not have, or does not allow to be disabled: both are fatal."""
    effect = f"{subject.component.name} does not start with it"
    for gate, value, place in feature_gates(subject.component):
        row = facts().gates.get(gate)
        if row is None:
            continue
        if reached(subject.at, row.removed):
            yield defect(f"feature gate {gate} was removed in {row.removed}: {effect}", place, row.removed, row.instead)
        elif row.since and not reached(subject.at, row.since):
            yield defect(
                f"feature gate {gate} is known from {row.since} on only: {effect}", place, row.since, row.instead
            )
        elif reached(subject.at, row.changed) and value.lower() == "false":
            message = f"feature gate {gate} cannot be switched off from {row.changed} on: {effect}"
            yield defect(message, place, row.changed, row.instead)


def _check_values(subject: LintSubject) -> Iterator[LintFinding]:
    """Find values that a version rejects, or interprets in another way: plugins, proxy modes, providers, runtimes."""
    component = subject.component
    of_flags = facts().values.get(component.name, {})
    for flag in component.flags:
        yield from _check_setting(subject, flag, of_flags.get(flag.name, {}))
    for file in component.files:
        of_fields = facts().values.get(file.kind, {})
        for field in file.fields:
            yield from _check_setting(subject, field, of_fields.get(field.name, {}))
    if component.name == "kubelet":
        yield from _check_cpu_manager(component)


def _check_cpu_manager(kubelet: Component) -> Iterator[LintFinding]:
    policy = kubelet.value("cpu-manager-policy", "cpuManagerPolicy")
    has_unread_settings = (
        not kubelet.flags or kubelet.flag("config-dir") or (kubelet.flag("config") and not kubelet.files)
    )
    if policy and policy.value == "static" and not has_unread_settings and not _reserves_cpu(kubelet):
        yield defect(
            f"{policy.display_name} static needs reserved CPU; kubelet does not start",
            policy.place,
            instead="also set reservedSystemCPUs, or cpu in kubeReserved or systemReserved",
        )


def _reserves_cpu(kubelet: Component) -> bool:
    return any(_RESERVED_CPU.match(f"{setting.name}={setting.value}") for setting in kubelet.settings)


def _matches(value: str, pattern: str) -> bool:
    if pattern.startswith("!"):
        return value not in {pattern[1:], ""}
    return fnmatch.fnmatchcase(value, pattern)


def _check_setting(subject: LintSubject, setting: Setting, rows: dict[str, VersionRow]) -> Iterator[LintFinding]:
    for item in setting.items:
        for pattern, row in rows.items():
            if _matches(item, pattern):
                yield from _check_value(subject, setting, item, row)


def _check_value(subject: LintSubject, setting: Setting, value: str, row: VersionRow) -> Iterator[LintFinding]:
    shown, name = f"{setting.display_name} {value}", subject.component.name
    if reached(subject.at, row.removed):
        yield defect(
            f"{shown}: not accepted from {row.removed} on; {name} does not start",
            setting.place,
            row.removed,
            row.instead,
        )
        return
    if row.since and not reached(subject.at, row.since):
        yield defect(
            f"{shown}: accepted from {row.since} on only; {name} does not start", setting.place, row.since, row.instead
        )
        return
    if reached(subject.at, row.changed) and not reached(subject.now, row.changed):
        yield defect(
            f"{shown}: means something else from {row.changed} on",
            setting.place,
            row.changed,
            row.instead,
            warning=True,
        )
    if reached(subject.at, row.deprecated):
        until = f", and not accepted from {row.removed} on" if row.removed else ""
        message = f"{shown}: deprecated since {row.deprecated}{until}"
        yield defect(message, setting.place, row.deprecated, row.instead, warning=True)


CHECKS = (LintCheck("defaults", _check_defaults), LintCheck("gates", _check_gates), LintCheck("values", _check_values))
