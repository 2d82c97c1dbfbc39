"""Check the host's kernel and swap, now and after a reboot."""

from __future__ import annotations

import re
import shlex
from dataclasses import replace
from pathlib import PurePosixPath
from typing import TYPE_CHECKING

from scaler.host.read.boot import parse_sysctl
from scaler.host.unit_files import parse_unit
from scaler.model import versions
from scaler.model.findings import Finding, FindingKind
from scaler.model.preparation import Preparation
from scaler.preflight import Check, HostFinding, NewHost, kernel_packages, resolv_conf, unmet_unless

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from scaler.model.inventory import Cluster, Host
    from scaler.model.worker_model import WorkerModel

_BRIDGE_SYSCTL = "net.bridge.bridge-nf-call-iptables"
SYSCTLS = ("net.ipv4.ip_forward", _BRIDGE_SYSCTL)
_IPV6_SYSCTLS = ("net.ipv6.conf.all.forwarding", "net.bridge.bridge-nf-call-ip6tables")
# Without one of these the kubelet stops at once ("cgroups not enabled").
CONTROLLERS = {1: {"cpu", "cpuacct", "cpuset", "memory", "devices", "freezer"}, 2: {"cpu", "cpuset", "memory", "pids"}}
# The default of host_modules.
HOST_MODULES = ["overlay", "br_netfilter", "nf_conntrack"]
# The kernel loads these modules for kube-proxy's rules.
IPTABLES_MODULES = (
    "nft_compat",
    "xt_addrtype",
    "xt_comment",
    "xt_conntrack",
    "xt_mark",
    "xt_MASQUERADE",
    "xt_nat",
    "xt_statistic",
)

_LISTED = re.compile(r"(?m)^[ \t]*([\w-]+)")
_MODPROBE = re.compile(r"\S*modprobe (.*)")
_SWAP_OFF = Preparation(swap_off=True)
_EDIT_FSTAB = r"sed -i --follow-symlinks -E '/^\s*[^#[:space:]]+\s+\S+\s+swap(\s|$)/s/^/# /' /etc/fstab"
_BOOT = "boot it with systemd.unified_cgroup_hierarchy=1"
_OWN_SYSCTLS = "/etc/sysctl.d/90-kubernetes.conf"


def _check_kernel(subject: NewHost) -> Iterator[Finding]:
    """Check that the host has the cgroups, kernel modules and sysctls that containers and Services need."""
    facts = subject.facts
    yield from _old_kernel(subject)
    lacking = CONTROLLERS[facts.cgroup] - set(facts.controllers)
    if lacking:
        yield Finding.unmet(
            "cgroup-controllers-missing",
            f"the kernel lacks cgroup controllers: {', '.join(sorted(lacking))}",
            fix="enable them at boot",
        )
    if "overlay" not in facts.filesystems:
        yield from _not_loaded(subject, "overlay", "the overlay file system is not available")
    for name in SYSCTLS:
        if facts.sysctls.get(name) == "absent" and "bridge" in name:
            yield from _not_loaded(subject, "br_netfilter", f"sysctl {name} does not exist")
        elif facts.sysctls.get(name) == "absent":
            yield Finding.unmet(
                "sysctl-missing",
                f"sysctl {name} does not exist",
                fix="mount /proc/sys, or use a host that is not a container",
            )
        if facts.sysctls.get(name) == "read-only":
            yield Finding.unmet(
                "sysctl-read-only",
                f"sysctl {name} cannot be written",
                fix="make /proc/sys writable, or use a host that is not a container",
            )
    further = loaded_at_join(subject.cluster, subject.host, subject.model) - set(HOST_MODULES)
    for violation in uninstalled_modules(subject, further, "the node loads at boot"):
        yield replace(violation, kind=FindingKind.action)
    path = resolv_conf.required_file(subject.cluster, subject.host, subject.model)
    if path and not (facts.resolv_conf if path == resolv_conf.DEFAULT else path in facts.files):
        resolved = "install systemd-resolved, and run there: systemctl enable --now systemd-resolved"
        yield Finding.unmet(
            "resolv-conf-missing",
            f"{path} is missing, the kubelet's resolvConf; pods could not start",
            fix=resolved if "/run/systemd/resolve/" in path else "create it",
        )


def missing_module(subject: NewHost, module: str, message: str) -> Finding:
    """Return the violation about a ``module`` that the running kernel lacks, with its package if that is known."""
    system = subject.system
    packages = kernel_packages.extra_modules(system.family, subject.facts)
    if not packages:
        remedy = f"install the kernel's modules or reboot into a new kernel: modprobe {module} must work"
        return Finding.unmet("module-missing", message, fix=remedy)
    remedies = [shlex.join([*system.install, *packages]), kernel_packages.newer_kernel_remedy(packages)]
    return HostFinding(
        FindingKind.unmet,
        "module-missing",
        message,
        "; ".join(filter(None, remedies)),
        preparation=Preparation(packages=packages),
    )


def uninstalled_modules(subject: NewHost, modules: Collection[str], purpose: str) -> Iterator[Finding]:
    """Yield a violation if some of ``modules`` are in a package of the kernel that the host lacks."""
    missing = [module for module in subject.facts.uninstalled_modules if module in modules]
    if missing and not subject.facts.container:
        yield missing_module(subject, missing[0], f"its kernel has no {', '.join(missing)}, which {purpose}")


def _not_loaded(subject: NewHost, module: str, effect: str) -> Iterator[Finding]:
    """Yield a violation about a ``module`` that is not loaded, unless the join will load it."""
    if subject.facts.container:
        yield Finding.unmet("module-not-loaded", effect, fix=f"run on the machine of this container: modprobe {module}")
        return
    if subject.facts.modules.get(module) != "there":
        yield missing_module(subject, module, f"{effect}: its kernel has no {module}")
    if module not in loaded_at_join(subject.cluster, subject.host, subject.model):
        by_hand = f"modprobe {module} && echo {module} > /etc/modules-load.d/{module}.conf"
        yield Finding.unmet(
            "module-not-loaded",
            effect,
            fix=by_hand if subject.model else f"add {module} to host_modules, or run there: {by_hand}",
        )


def modules_in(texts: dict[str, str]) -> Iterator[str]:
    """Yield the modules that the files ``texts`` load: as a list of modules, or as a unit that runs modprobe."""
    for path, text in texts.items():
        if path.startswith("/etc/modules"):
            yield from _LISTED.findall(text)
        for command in parse_unit(text).values("ExecStartPre", "ExecStart"):
            if modprobe := _MODPROBE.match(command):
                yield from modprobe[1].split()


def loaded_at_join(cluster: Cluster, host: Host, model: WorkerModel | None) -> set[str]:
    """Return the modules that the host's new files load: host_modules, or the lists and units of the worker model."""
    if model:
        names = list(modules_in(model.texts))
    else:
        given = cluster.variables_of(host).get("host_modules")
        names = list(map(str, given)) if isinstance(given, list) else HOST_MODULES
    return {name.replace("-", "_") for name in names}


def _old_kernel(subject: NewHost) -> Iterator[Finding]:
    """Yield a violation if the kernel or the cgroup version is too old for the version of Kubernetes."""
    facts, version, table = subject.facts, subject.cluster.settings.kubernetes_version, versions.facts()
    v1 = facts.cgroup == 1 and subject.kubelet_config.get("failCgroupV1") is not False
    if v1 and versions.refuses_cgroup_v1(version):
        remedy = f"{_BOOT}, or set kubelet_config: {{failCgroupV1: false}}"
        yield Finding.unmet("cgroup-v1", f"has cgroup v1, which a kubelet {version} refuses by default", fix=remedy)
    elif v1 and versions.reached(version, table.cgroup_v1["maintenance"]):
        refused = table.cgroup_v1["refused"]
        yield Finding.action(
            "cgroup-v1", f"has cgroup v1, which kubelets refuse by default from {refused} on", fix=_BOOT
        )
    for row in table.kernels:
        # What a mode of kube-proxy needs is part of the check ``proxy``.
        applies = row.cgroup in {None, facts.cgroup} and not row.mode and versions.reached(version, row.since)
        if applies and versions.parts(facts.kernel) and versions.parts(facts.kernel) < versions.parts(row.below):
            remedy = f"use kernel {row.below} or newer"
            yield Finding(
                unmet_unless(row.effect != "fatal", FindingKind.action),
                "kernel-too-old",
                f"has kernel {facts.kernel}: {row.why}",
                remedy,
            )


def _swap_remedy(subject: NewHost) -> str:
    """Return a command line that turns swap off, now and at boot, as --prepare does."""
    return " && ".join(["swapoff -a", *map(shlex.join, subject.facts.boot.swap_commands), _EDIT_FSTAB])


def _check_swap(subject: NewHost) -> Iterator[Finding]:
    """Check that swap is off, unless the kubelet has ``failSwapOn: false``."""
    if subject.facts.swaps and subject.kubelet_config.get("failSwapOn") is not False:
        remedy = _swap_remedy(subject)
        yield HostFinding(
            # The swap that a container sees is that of its machine.
            FindingKind.unmet,
            "swap-on",
            f"swap is on: {', '.join(subject.facts.swaps)}",
            f"turn it off on the machine of this container: {remedy}" if subject.facts.container else remedy,
            preparation=None if subject.facts.container else _SWAP_OFF,
        )


def _check_reboot(subject: NewHost) -> Iterator[Finding]:
    """Check that the next boot does not turn swap on, turn forwarding off, or leave out a required module."""
    boot = subject.facts.boot
    if boot.swaps and not subject.facts.swaps and subject.kubelet_config.get("failSwapOn") is not False:
        yield HostFinding(
            FindingKind.unmet,
            "swap-on-at-boot",
            f"swap is off now, but the kubelet would not start after a reboot: {', '.join(boot.swaps)}",
            _swap_remedy(subject),
            preparation=_SWAP_OFF,
        )
    for name, path in boot.sysctls.items():
        own = [each for each, text in subject.model.texts.items() if name in text] if subject.model else [_OWN_SYSCTLS]
        if all(_order(each) < _order(path) for each in own):
            yield Finding.unmet(
                "sysctl-off-at-boot",
                f"{path} sets {name} to 0 at boot: pods would lose their network",
                fix="remove that line",
            )
    for module, path in boot.modules.items():
        yield Finding.unmet(
            "module-blocked", f"{path} keeps the kernel module {module} from loading at boot", fix="remove that line"
        )
    if subject.gets_own_files:
        yield from _missing_at_boot(subject)
        yield from _disabled_sysctls(subject)


def _missing_at_boot(subject: NewHost) -> Iterator[Finding]:
    """Yield a violation if br_netfilter is loaded only until the next reboot; the kernel never loads it on demand."""
    facts = subject.facts
    # The check "kernel" reports a module that is not loaded now.
    if facts.container or facts.boot.has_br_netfilter or facts.sysctls.get(_BRIDGE_SYSCTL) == "absent":
        return
    if "br_netfilter" not in loaded_at_join(subject.cluster, subject.host, None):
        yield Finding.unmet(
            "module-not-loaded-at-boot",
            "nothing would load br_netfilter at boot: pods would lose Services and DNS after a reboot",
            fix=f"host_modules replaces the default list: keep {', '.join(HOST_MODULES)} in it",
        )


def _disabled_sysctls(subject: NewHost) -> Iterator[Finding]:
    """Yield a violation for each sysctl that pods need, and that host_sysctls switches off."""
    entries = subject.variables.get("host_sysctls")
    text = "\n".join(map(str, entries)) if isinstance(entries, list) else ""
    values = dict(map(parse_sysctl, text.splitlines()))
    needed = (*SYSCTLS, *_IPV6_SYSCTLS) if subject.cluster.settings.dual_stack else SYSCTLS
    for name in needed:
        if values.get(name) == "0":
            yield Finding.unmet(
                "sysctl-off-at-boot",
                f"the inventory sets {name} to 0: pods would lose their network",
                fix="remove that line from host_sysctls or worker_files",
            )


def _order(path: str) -> tuple[bool, str]:
    """Return a key that sorts files of sysctls as they are applied."""
    return path == "/etc/sysctl.conf", PurePosixPath(path).name


CHECKS = [
    Check("kernel", _check_kernel, of_nodes=True),
    Check("swap", _check_swap, of_nodes=True),
    Check("reboot", _check_reboot, of_nodes=True),
]
