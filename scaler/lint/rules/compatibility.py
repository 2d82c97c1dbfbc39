"""Check that the versions of etcd, the kernel and the container runtime work with Kubernetes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.lint.rules import LintCheck, LintFinding, LintSubject, defect
from scaler.model import etcd_versions, versions
from scaler.model.docker import has_dockershim
from scaler.model.versions import facts, parts, reached

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.clients.probes.components.model import HostProperties


def _check_etcd(subject: LintSubject) -> Iterator[LintFinding]:
    """Check that etcd's version works with Kubernetes, and warn of its known errors after a change of members."""
    if subject.component.name != "etcd":
        return
    for message in etcd_versions.known_issues(subject.at):
        yield defect(message, subject.component.place, instead="the newest patch of its minor", warning=True)
    if subject.kubernetes:
        for message in etcd_versions.check_kubernetes(subject.at, subject.kubernetes):
            yield defect(
                message, subject.component.place, instead="upgrade etcd first, one minor at a time", warning=True
            )


def _check_host(subject: LintSubject) -> Iterator[LintFinding]:
    """Check whether the host's kernel and cgroup version are supported."""
    machine, place = subject.machine, subject.component.place
    if machine is None:
        return
    if subject.component.name == "kubelet":
        since = facts().cgroup_v1["maintenance"]
        if machine.cgroup == 1 and reached(subject.at, since):
            message = f"the host has cgroup v1, which is in maintenance mode from {since} on"
            yield defect(message, place, since, "systemd.unified_cgroup_hierarchy=1 at boot", warning=True)
        yield from _check_kernel(subject, machine, mode="")
    mode = subject.component.value("proxy-mode", "mode")
    if subject.component.name == "kube-proxy" and mode:
        yield from _check_kernel(subject, machine, mode=mode.value)


def _check_kernel(subject: LintSubject, machine: HostProperties, *, mode: str) -> Iterator[LintFinding]:
    for row in facts().kernels:
        if row.mode != mode or not reached(subject.at, row.since) or row.cgroup not in {None, machine.cgroup}:
            continue
        if parts(machine.kernel) and parts(machine.kernel) < parts(row.below):
            yield defect(
                f"kernel {machine.kernel}: {row.why}",
                subject.component.place,
                row.since,
                f"kernel {row.below} or newer",
                warning=row.effect != "fatal",
            )


def _check_runtime(subject: LintSubject) -> Iterator[LintFinding]:
    """Check that kubelet, containerd and runc support each other, and check the settings in containerd's own file."""
    if subject.component.name == "kubelet" and subject.machine:
        yield from _check_runtime_versions(subject)
    if subject.component.name == "containerd":
        yield from _check_containerd_file(subject)


def _check_runtime_versions(subject: LintSubject) -> Iterator[LintFinding]:
    place, machine = subject.component.place, subject.machine
    containerd = machine.containerd if machine else ""
    endpoint = subject.component.value("container-runtime-endpoint", "containerRuntimeEndpoint")
    if machine is None or not versions.parts(containerd) or (endpoint and "containerd" not in endpoint.value):
        return
    runtime = subject.component.flag("container-runtime")
    if machine.dockershim and has_dockershim(subject.at, runtime.value if runtime else ""):
        return
    least, below = versions.containerd_bounds(subject.at)
    if least and versions.parts(containerd) < versions.parts(least):
        message = f"containerd {containerd} cannot work with this kubelet"
        yield defect(message, place, instead=f"containerd {least} or newer")
    elif below and versions.parts(containerd) >= versions.parts(below):
        message = f"containerd {containerd} no longer speaks CRI v1alpha2, the only one of this kubelet"
        yield defect(message, place, instead=f"containerd below {below}")
    else:
        tested = versions.containerd_tested(subject.at, containerd)
        if tested and versions.parts(containerd) < versions.parts(tested):
            message = f"containerd {containerd} is older than upstream tests with this kubelet"
            yield defect(message, place, instead=f"containerd {tested} or newer", warning=True)
    least = facts().runc_min_on_cgroup_v2
    if machine.cgroup > 1 and versions.parts(machine.runc) and versions.parts(machine.runc) < versions.parts(least):
        message = f"runc {machine.runc} does not fully support cgroup v2"
        yield defect(message, place, instead=f"runc {least} or newer")


def _check_containerd_file(subject: LintSubject) -> Iterator[LintFinding]:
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
                yield defect(
                    f"{name} is known to containerd from {row.since} on only", field.place, row.since, row.instead
                )
            elif versions.reached(subject.at, row.removed):
                yield defect(f"{name} was removed in containerd {row.removed}", field.place, row.removed, row.instead)
            elif versions.reached(subject.at, row.deprecated):
                message = f"{name} is deprecated since containerd {row.deprecated}"
                yield defect(message, field.place, row.deprecated, row.instead, warning=True)


CHECKS = (LintCheck("etcd", _check_etcd), LintCheck("host", _check_host), LintCheck("runtime", _check_runtime))
