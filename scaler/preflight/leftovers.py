"""Check that a new host has no files of another cluster, or of an earlier installation for this one."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.preflight import Check, Subject, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

OF_WORKERS = (
    "/var/lib/kubelet/pki",
    "/var/lib/kubelet/config.yaml",
    "/etc/kubernetes",
    "/etc/cni/net.d",
    "/etc/systemd/system/kubelet.service",
    "/etc/systemd/system/kube-proxy.service",
)


def _check(subject: Subject) -> Iterator[Violation]:
    facts = subject.facts
    if subject.ours:
        return
    if facts.ca_digest and facts.ca_digest != subject.ca_digest:
        yield Violation(
            "belongs to another cluster: /etc/kubernetes/pki/ca.crt is another CA's",
            "take it out of that cluster first, or reinstall it",
        )
    elif facts.leftovers:
        yield Violation(
            f"has leftovers of an earlier installation: {', '.join(facts.leftovers)}",
            "check them, then remove them (scaler never deletes what it did not write)",
        )


CHECK = Check("leftovers", _check)
