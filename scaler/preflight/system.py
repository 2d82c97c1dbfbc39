"""Check the host's operating system, its privileges if it is a container, and its clock."""

from __future__ import annotations

import shlex
from pathlib import PurePosixPath
from typing import TYPE_CHECKING

from scaler.model import containerd_config, systems, versions
from scaler.model.findings import Finding, FindingKind
from scaler.model.names import ARCHITECTURES
from scaler.preflight import Check, NewHost, cni_plugins, unmet_unless

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from scaler.model.facts import SystemFacts

# It brought StateDirectory and LogsDirectory, which the units of etcd and the API server have.
_SYSTEMD = "235"
# etcd warns from 1 s on; leases and tokens become unreliable beyond 2 s.
FAIL_SECONDS = 2.0
WARN_SECONDS = 0.5
# Its number is lower than those of the rules that deny untrusted libraries, scripts and programs.
_FAPOLICYD_RULES = "/etc/fapolicyd/rules.d/35-kubernetes.rules"


def old_python(variables: Mapping[str, object], facts: SystemFacts) -> Iterator[Finding]:
    """Yield a violation if scaler's modules do not run on the host's Python."""
    if facts.python and systems.is_old_python(facts.python):
        yield Finding.unmet(
            "python-too-old",
            f"has Python {facts.python}, {systems.PYTHON} is needed",
            fix=systems.python_remedy(systems.of_host(variables, facts)),
        )


def _architecture(subject: NewHost) -> Iterator[Finding]:
    found = ARCHITECTURES.get(subject.facts.arch)
    wanted = subject.cluster.settings.for_host(subject.host).kubernetes_arch
    if found is None:
        yield Finding.unmet(
            "architecture-unsupported",
            f"is {subject.facts.arch}; scaler supports amd64 and arm64",
            fix="use another host",
        )
    elif found != wanted and subject.gets_own_files:
        yield Finding.unmet(
            "wrong-architecture",
            f"is {found}, and its kubernetes_arch is {wanted}",
            fix=f"set kubernetes_arch: {found} for it in the inventory, then run: scaler inventory digests",
        )


def _distribution(subject: NewHost) -> Iterator[Finding]:
    """Warn if the host's distribution is unknown, or is not the one for which the roles choose paths."""
    facts = subject.facts
    name = f"{facts.os_id or 'unknown'} {facts.os_version}".strip()
    detected = systems.family(facts.os_id, facts.os_like)
    configured = subject.variables.get("operating_system")
    is_kylin_desktop = detected == "kylin" and configured == "debian"
    if not detected and not configured:
        yield Finding.action(
            "operating-system-unknown",
            f"runs {name}, whose package names and paths scaler does not know; {systems.DEFAULT}'s are used",
            fix="set operating_system to the most similar supported system",
        )
    elif detected and detected != (configured or systems.DEFAULT) and not is_kylin_desktop:
        affected = "package names and paths" if configured else "paths"
        yield Finding.action(
            "wrong-operating-system",
            f"runs {name}, and its operating_system is {configured or systems.DEFAULT}: {affected} may be wrong",
            fix=f"set operating_system: {detected} for it",
        )


def _check_fapolicyd(subject: NewHost) -> Iterator[Finding]:
    """Warn if fapolicyd may block the programs that no package has installed."""
    allowed = subject.facts.fapolicyd_allows
    if allowed is None:
        return
    directories = {str(subject.cluster.settings.bin_dir)}
    if subject.model:
        directories.update(str(PurePosixPath(path).parent) for path in subject.model.programs)
    if subject.is_node:
        directories.add(cni_plugins.directory_of(subject.cluster, subject.host))
        directories.update([containerd_config.root_of(subject.variables), "/run/containerd", "/var/lib/kubelet"])
    prefixes = sorted(directory.rstrip("/") + "/" for directory in directories)
    blocked = [prefix for prefix in prefixes if not prefix.startswith(allowed)]
    if blocked:
        write = f"printf 'allow perm=any all : dir=%s\\n' {shlex.join(blocked)} >> {_FAPOLICYD_RULES}"
        yield Finding.action(
            "fapolicyd-blocks",
            "fapolicyd may block programs that are not from a package, like containerd's shim and etcd",
            fix=f"{write} && systemctl restart fapolicyd",
        )


def _check_system(subject: NewHost) -> Iterator[Finding]:
    """Check that the host has the expected architecture, systemd, and Python 3.6 or newer."""
    facts = subject.facts
    yield from _architecture(subject)
    yield from _distribution(subject)
    if not facts.systemd:
        yield Finding.unmet("no-systemd", "does not run systemd", fix="use a host with systemd")
    systemd = versions.parts(facts.systemd_version)
    if systemd and systemd < versions.parts(_SYSTEMD) and subject.becomes != "workers" and subject.gets_own_files:
        yield Finding.unmet(
            "systemd-too-old",
            f"has systemd {facts.systemd_version}; the units of masters and etcd members need {_SYSTEMD}",
            fix="use a newer system, like RHEL 8 or Ubuntu 20.04",
        )
    yield from old_python(subject.variables, facts)


def _check_container(subject: NewHost) -> Iterator[Finding]:
    """Check that a host which is a container has the variables with which pods and kube-proxy start there."""
    facts, settings = subject.facts, subject.cluster.settings
    if not facts.container or not subject.gets_own_files:
        return
    own = subject.cluster.variables_of(subject.host)
    proxied = (settings.kube_proxy_mode or subject.existing.mode) != "none"
    fields = own.get("kube_proxy_config")
    conntrack = proxied and not (isinstance(fields, dict) and "conntrack" in fields)
    # Each line for the inventory, and whether it is missing.
    fatal = {
        "containerd_restrict_oom_score_adj: true": not own.get("containerd_restrict_oom_score_adj")
        and not facts.may_lower_oom_score,
        "kube_proxy_conntrack_max_per_core: 0": conntrack and own.get("kube_proxy_conntrack_max_per_core") != 0,
    }
    advised = {
        "kube_proxy_conntrack_min: 0": conntrack and own.get("kube_proxy_conntrack_min") != 0,
        "cgroup_driver: cgroupfs": subject.cgroup_driver != "cgroupfs",
        "host_modules: []": own.get("host_modules") != [],
    }
    lines = ", ".join(line for line, missing in (fatal | advised).items() if missing)
    # A privileged container may be able to do all that a machine does.
    if any(fatal.values()) and not facts.may_lower_oom_score:
        yield Finding.unmet(
            "container-unprivileged",
            f"is a container ({facts.container}) without the privileges that runc and kube-proxy use by default",
            fix=f"set in group_vars/all.yml: {lines}",
        )
    elif lines:
        yield Finding.note("container-settings", f"is a container ({facts.container}), which may need: {lines}")


def _check_clock(subject: NewHost) -> Iterator[Finding]:
    """Check that the host's clock is within 2 s of this machine's, since certificates and leases depend on it."""
    offset, uncertainty = subject.clock
    certain = abs(offset) - uncertainty
    if certain > WARN_SECONDS:
        side = "ahead of" if offset > 0 else "behind"
        yield Finding(
            unmet_unless(certain <= FAIL_SECONDS, FindingKind.action),
            "clock-offset",
            f"its clock is {abs(offset):.1f} s {side} this machine's",
            "set up chrony or systemd-timesyncd on both machines",
        )


CHECKS = [
    Check("system", _check_system),
    Check("container", _check_container, of_nodes=True),
    Check("fapolicyd", _check_fapolicyd),
    Check("clock", _check_clock),
]
