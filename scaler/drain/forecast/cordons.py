"""Report cordoned nodes, in self-managed and in managed clusters."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.findings import Finding
from scaler.model.summaries import host_list, shown

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from scaler.model.cloud_status import CloudStatus
    from scaler.model.plans.plan import AnyPlan
    from scaler.model.state import Node
    from scaler.model.status import Status


def is_outage(cordoned: int, *, ready: int, ready_in_cluster: int) -> bool:
    """Return whether all ``ready`` nodes of a pool are cordoned; one such node beside other pools is only a drain."""
    return 0 < cordoned == ready and (ready > 1 or ready == ready_in_cluster)


def is_changing(status: Status | CloudStatus) -> bool:
    """Return whether a run is active, here or on another machine."""
    lease = status.lease
    return any(run.running for run in status.runs) or bool(lease and lease.holder and not lease.expired(status.at))


def describe(names: Collection[str], total: int) -> str:
    """Return which of ``total`` nodes are cordoned."""
    return f"{len(names)} of {total} nodes are cordoned, and take no new pods: {shown(host_list(names))}"


def uncordon_advice(names: Iterable[str]) -> str:
    """Return the next step for nodes that an operator has cordoned."""
    return f"if they need no more maintenance: scaler kubectl -- uncordon {' '.join(names)}"


def add_to_plan[P: "AnyPlan"](plan: P, pool: str, nodes: Collection[Node]) -> P:
    """Return ``plan`` with a note on the cordoned ones of ``nodes``, which count toward the size of ``pool``."""
    names = sorted(node.name for node in nodes if node.spec.unschedulable)
    if not names:
        return plan
    cordoned = Finding.action("nodes-cordoned", describe(names, len(nodes)), fix="see scaler status", subject=pool)
    return plan.with_warnings(cordoned)
