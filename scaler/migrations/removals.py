"""Recognize the removal of a host in a journal; 0.4.0 left no record of it on the host."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.plans.plan import Plan

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.model.plans.plan import AnyPlan


def has_removed(plan: AnyPlan | None, completed: Mapping[str, Sequence[str]], machine_id: str) -> bool:
    """Return whether the run of ``plan``, with the ``completed`` steps by host, has reset that machine as a member."""
    if not isinstance(plan, Plan):
        return False
    for host in plan.reachable(plan.leaving):
        known = plan.identities.get(host.name)
        if known is None or known.machine_id != machine_id:
            continue
        # Only a Node shows that a worker was of the cluster.
        was_member = bool(known.uid) or plan.removes_from != "workers"
        return was_member and "hosts_wiped" in completed.get(host.name, ())
    return False
