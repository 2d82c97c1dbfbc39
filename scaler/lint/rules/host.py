"""Check whether the host's kernel and cgroup version are supported."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.lint.rules import Check, Subject, Violation
from scaler.model.versions import facts, parts, reached

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.facts.components.model import Machine


def _check(subject: Subject) -> Iterator[Violation]:
    machine, place = subject.machine, subject.component.place
    if machine is None:
        return
    if subject.component.name == "kubelet":
        since = facts().cgroup_v1["maintenance"]
        if machine.cgroup == 1 and reached(subject.at, since):
            message = f"the host has cgroup v1, which is only kept alive from {since} on"
            yield Violation(message, place, since, "systemd.unified_cgroup_hierarchy=1 at boot", True)
        yield from _kernel(subject, machine, mode="")
    mode = subject.component.value("proxy-mode", "mode")
    if subject.component.name == "kube-proxy" and mode:
        yield from _kernel(subject, machine, mode=mode.value)


def _kernel(subject: Subject, machine: Machine, *, mode: str) -> Iterator[Violation]:
    for row in facts().kernels:
        if row.mode != mode or not reached(subject.at, row.since) or row.cgroup not in {None, machine.cgroup}:
            continue
        if parts(machine.kernel) and parts(machine.kernel) < parts(row.below):
            yield Violation(
                f"kernel {machine.kernel}: {row.why}",
                subject.component.place,
                row.since,
                f"kernel {row.below} or newer",
                row.effect != "fatal",
            )


CHECK = Check("host", _check)
