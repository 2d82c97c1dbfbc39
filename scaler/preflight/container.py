"""Check that a host that is a container has the variables with which pods and kube-proxy start there."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.preflight import Check, Subject, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator


def _check(subject: Subject) -> Iterator[Violation]:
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
        "cgroup_driver: cgroupfs": settings.cgroup_driver != "cgroupfs",
        "host_modules: []": own.get("host_modules") != [],
    }
    lines = ", ".join(line for line, missing in (fatal | advised).items() if missing)
    # A privileged container may be able to do all that a machine does.
    if any(fatal.values()) and not facts.may_lower_oom_score:
        yield Violation(
            f"is a container ({facts.container}) without the privileges that runc and kube-proxy use by default",
            f"set in group_vars/all.yml: {lines}",
        )
    elif lines:
        yield Violation(f"is a container ({facts.container}), which may need: {lines}", warning=True)


CHECK = Check("container", _check, of_nodes=True)
