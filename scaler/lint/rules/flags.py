"""Check the flags of a component: unknown and missing ones, and the labels of a kubelet."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING

from scaler.lint.rules import LintCheck, LintFinding, LintSubject, defect
from scaler.model.versions import exists_in, facts, reached

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.clients.probes.components.model import Setting
    from scaler.model.versions import VersionRow


def _check_flags(subject: LintSubject) -> Iterator[LintFinding]:
    """Find flags that a version no longer supports, or does not support yet: a component exits on any unknown flag."""
    name = subject.component.name
    for setting in subject.component.flags:
        row = facts().flag(name, setting.name)
        if row is not None:
            yield from _check_flag(subject, setting, row)


def _check_flag(subject: LintSubject, setting: Setting, row: VersionRow) -> Iterator[LintFinding]:
    # etcd warns of an unknown variable and continues.
    variable = setting.source == "variable"
    name = f"ETCD_{setting.name.replace('-', '_').upper()}" if variable else setting.display_name
    effect = "it is not read any more" if variable else f"{subject.component.name} exits on an unknown flag"
    if reached(subject.at, row.removed):
        yield defect(
            f"{name} was removed in {row.removed}: {effect}", setting.place, row.removed, row.instead, warning=variable
        )
    elif row.since and not reached(subject.at, row.since):
        yield defect(
            f"{name} is known from {row.since} on only: {effect}",
            setting.place,
            row.since,
            row.instead,
            warning=variable,
        )
    elif reached(subject.at, row.deprecated):
        until = f", and removed in {row.removed}" if row.removed else ""
        yield defect(
            f"{name} is deprecated since {row.deprecated}{until}",
            setting.place,
            row.deprecated,
            row.instead,
            warning=True,
        )


def _check_required(subject: LintSubject) -> Iterator[LintFinding]:
    """Find missing flags without which a component does not start, or differs from those on other hosts."""
    component = subject.component
    # A single file that was read without its unit does not show the flags.
    if not component.flags:
        return
    for row in facts().required:
        if row.component != component.name or not exists_in(subject.at, row) or component.flag(row.flag):
            continue
        if row.where and not component.flag(row.where):
            continue
        until = f" until {row.removed}" if row.removed else ""
        what = "does not fully work without it" if row.unknown == "ignored" else "does not start without it"
        message = f"--{row.flag} is missing: from {row.since or '1.20'} on{until} {component.name} {what}"
        yield defect(message, component.place, row.since, row.instead, warning=row.unknown == "ignored")


# The same in all versions of the kubelet; "kubernetes.io" and "k8s.io" with all their subdomains are Kubernetes' own.
_ALLOWED = {
    "kubernetes.io/hostname",
    "kubernetes.io/arch",
    "kubernetes.io/os",
    "beta.kubernetes.io/arch",
    "beta.kubernetes.io/os",
    "beta.kubernetes.io/instance-type",
    "node.kubernetes.io/instance-type",
    "failure-domain.beta.kubernetes.io/zone",
    "failure-domain.beta.kubernetes.io/region",
    "topology.kubernetes.io/zone",
    "topology.kubernetes.io/region",
}
_ALLOWED_BELOW = ("kubelet.kubernetes.io", "node.kubernetes.io")
_RESERVED = ("kubernetes.io", "k8s.io")


def _is_below(namespace: str, domains: tuple[str, ...]) -> bool:
    return any(namespace == domain or namespace.endswith(f".{domain}") for domain in domains)


def _check_labels(subject: LintSubject) -> Iterator[LintFinding]:
    """Find labels that a kubelet may not set on its own Node: with one of Kubernetes' own, it does not start."""
    labels = subject.component.flag("node-labels") if subject.component.name == "kubelet" else None
    for label in labels.items if labels else ():
        key = label.partition("=")[0]
        namespace = key.rpartition("/")[0]
        if _is_below(namespace, _RESERVED) and key not in _ALLOWED and not _is_below(namespace, _ALLOWED_BELOW):
            yield defect(
                f"--node-labels {key}: a kubelet may not set this label, and does not start",
                labels.place if labels else subject.component.place,
                instead=f"label the node after it joined: scaler kubectl -- label node NODE {shlex.quote(label)}",
            )


CHECKS = (LintCheck("flags", _check_flags), LintCheck("required", _check_required), LintCheck("labels", _check_labels))
