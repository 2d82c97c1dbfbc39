"""Check that the host has what the worker model needs and does not bring."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.endpoints import routable_ipv6
from scaler.preflight import Check, Subject, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator


def _check(subject: Subject) -> Iterator[Violation]:
    model, facts, host = subject.model, subject.facts, subject.host
    if model is None:
        return
    for path, package in model.packages.items():
        if path not in facts.files:
            yield Violation(f"{path} is missing, which {model.reference} uses", f"install the package {package}")
    if model.kubelet.uses_hostname and facts.hostname.lower() != host.name:
        yield Violation(
            f"its host name is {facts.hostname}, and this cluster's kubelets register with their host name",
            f"hostnamectl set-hostname {host.name}, or add it as {facts.hostname.lower()}",
        )
    link = facts.link_of(host.address)
    if link and model.uses("node_ip6") and not routable_ipv6(link.addresses):
        yield Violation(f"{link.name} has no IPv6 address, and {model.reference} is dual-stack", "give it one")


CHECK = Check("model", _check, of_nodes=True)
