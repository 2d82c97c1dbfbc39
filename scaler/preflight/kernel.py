"""Check that the kernel has what containers and Services need, and that it can be enabled."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model import versions as version_facts
from scaler.model.versions import reached
from scaler.preflight import Check, Subject, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

SYSCTLS = ("net.ipv4.ip_forward", "net.bridge.bridge-nf-call-iptables")
# Without one of these the kubelet stops at once ("cgroups not enabled").
CONTROLLERS = {1: {"cpu", "cpuacct", "cpuset", "memory", "devices", "freezer"}, 2: {"cpu", "cpuset", "memory", "pids"}}

_BOOT = "boot it with systemd.unified_cgroup_hierarchy=1"


def _check(subject: Subject) -> Iterator[Violation]:
    facts = subject.facts
    yield from _old(subject)
    lacking = CONTROLLERS[facts.cgroup] - set(facts.controllers)
    if lacking:
        yield Violation(f"the kernel lacks cgroup controllers: {', '.join(sorted(lacking))}", "switch them on at boot")
    if "overlay" not in facts.filesystems:
        yield Violation("the overlay file system is not available", "modprobe overlay")
    for name in SYSCTLS:
        if facts.sysctls.get(name) == "absent":
            module = " (modprobe br_netfilter)" if "bridge" in name else ""
            yield Violation(
                f"sysctl {name} is not there{module}", "load the module, and at boot by /etc/modules-load.d"
            )
        if facts.sysctls.get(name) == "read-only":
            yield Violation(f"sysctl {name} cannot be written", "make /proc/sys writable, or use a whole machine")
    if not facts.resolv_conf:
        yield Violation("/etc/resolv.conf is missing; pods could not start", "create it")


def _old(subject: Subject) -> Iterator[Violation]:
    """Yield a violation if the kernel or the cgroup version is too old for the version of Kubernetes."""
    facts, version, table = subject.facts, subject.cluster.settings.kubernetes_version, version_facts.facts()
    v1 = facts.cgroup == 1 and subject.kubelet_config.get("failCgroupV1") is not False
    if v1 and version_facts.refuses_cgroup_v1(version):
        remedy = f"{_BOOT}, or set kubelet_config: {{failCgroupV1: false}}"
        yield Violation(f"has cgroup v1, which a kubelet {version} refuses by default", remedy)
    elif v1 and reached(version, table.cgroup_v1["maintenance"]):
        refused = table.cgroup_v1["refused"]
        yield Violation(f"has cgroup v1, which kubelets refuse by default from {refused} on", _BOOT, warning=True)
    for row in table.kernels:
        # What a mode of kube-proxy needs is part of the check ``proxy``.
        applies = row.cgroup in {None, facts.cgroup} and not row.mode and reached(version, row.since)
        if (
            applies
            and version_facts.parts(facts.kernel)
            and version_facts.parts(facts.kernel) < version_facts.parts(row.below)
        ):
            remedy = f"use kernel {row.below} or newer"
            yield Violation(f"has kernel {facts.kernel}: {row.why}", remedy, warning=row.effect != "fatal")


CHECK = Check("kernel", _check, of_nodes=True)
