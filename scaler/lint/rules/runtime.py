"""Check that kubelet, containerd and runc support each other, and check the settings in containerd's own file."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.lint.rules import Check, Subject, Violation
from scaler.model import versions
from scaler.model.versions import facts

if TYPE_CHECKING:
    from collections.abc import Iterator


def _check(subject: Subject) -> Iterator[Violation]:
    if subject.component.name == "kubelet" and subject.machine:
        yield from _with_kubelet(subject)
    if subject.component.name == "containerd":
        yield from _own_file(subject)


def _with_kubelet(subject: Subject) -> Iterator[Violation]:
    place, machine = subject.component.place, subject.machine
    containerd = machine.containerd if machine else ""
    endpoint = subject.component.value("container-runtime-endpoint", "containerRuntimeEndpoint")
    if machine is None or not versions.parts(containerd) or (endpoint and "containerd" not in endpoint.value):
        return
    least, below = versions.containerd_bounds(subject.at)
    if least and versions.parts(containerd) < versions.parts(least):
        message = f"containerd {containerd} cannot work with this kubelet"
        yield Violation(message, place, instead=f"containerd {least} or newer")
    elif below and versions.parts(containerd) >= versions.parts(below):
        message = f"containerd {containerd} no longer speaks CRI v1alpha2, the only one of this kubelet"
        yield Violation(message, place, instead=f"containerd below {below}")
    else:
        tested = versions.containerd_tested(subject.at, containerd)
        if tested and versions.parts(containerd) < versions.parts(tested):
            message = f"containerd {containerd} is older than upstream tests with this kubelet"
            yield Violation(message, place, instead=f"containerd {tested} or newer", warning=True)
    least = facts().runc_min_on_cgroup_v2
    if machine.cgroup > 1 and versions.parts(machine.runc) and versions.parts(machine.runc) < versions.parts(least):
        message = f"runc {machine.runc} does not fully support cgroup v2"
        yield Violation(message, place, instead=f"runc {least} or newer")


def _own_file(subject: Subject) -> Iterator[Violation]:
    rows = facts().kinds["containerd"].fields
    for file in subject.component.files:
        names = set[str]()
        for field in file.fields:
            name = f"version {field.value}" if field.name == "version" else field.name
            # A table's name begins with that of its plugin, and may end with that of a registry.
            known = next((known for known in rows if f".{known}." in f".{name}."), "")
            if not known or known in names:
                continue
            names.add(known)
            row, name = rows[known], known
            if row.since and not versions.reached(subject.at, row.since):
                yield Violation(
                    f"{name} is known to containerd from {row.since} on only", field.place, row.since, row.instead
                )
            elif versions.reached(subject.at, row.removed):
                yield Violation(
                    f"{name} was removed in containerd {row.removed}", field.place, row.removed, row.instead
                )
            elif versions.reached(subject.at, row.deprecated):
                message = f"{name} is deprecated since containerd {row.deprecated}"
                yield Violation(message, field.place, row.deprecated, row.instead, True)


CHECK = Check("runtime", _check)
