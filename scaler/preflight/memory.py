"""Check that the reservations leave memory for pods; a kubelet that reserves more than its host has does not start."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model import reservations
from scaler.model.findings import Finding, FindingKind
from scaler.model.resources import ONE, amount, quantity
from scaler.preflight import Check, HostFinding, NewHost, Shortfall

if TYPE_CHECKING:
    from collections.abc import Iterator

# What two CoreDNS pods request.
_FOR_PODS = "140Mi"


def _check(subject: NewHost) -> Iterator[Finding]:
    """Check that at least 140 MiB of memory are left for pods after the kubelet's reservations."""
    memory = subject.facts.memory_bytes * ONE
    if not (subject.gets_own_files and memory):
        return
    own = reservations.defaults(master=subject.becomes == "masters") if subject.reserves else {}
    reserved = reservations.total(subject.kubelet_config, own, memory)["memory"]
    if memory - reserved < amount(_FOR_PODS):
        yield HostFinding(
            FindingKind.unmet,
            "too-little-memory",
            f"it has {quantity('memory', memory)} of memory, and its kubelet would reserve "
            f"{quantity('memory', reserved)}: too little is left for pods",
            "add memory, lower kubeReserved or systemReserved in kubelet_config, or set reserve_resources: false",
            shortfall=Shortfall("memory", reserved + amount(_FOR_PODS) - memory),
        )


CHECKS = [Check("memory", _check, of_nodes=True)]
