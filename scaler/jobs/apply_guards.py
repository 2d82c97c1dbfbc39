"""Check the guards of a job ``apply`` against all rounds of its command."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import GuardError
from scaler.model.plans.plan import CombinedPlan, Plan
from scaler.model.plans.step import DrainStep, Tag
from scaler.model.summaries import host_list, shown

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.jobs.model import Guards
    from scaler.model.plans.plan import AnyPlan

_CONTROL_PLANE = {"masters", "etcd", "loadbalancers"}


def rounds_of(plan: AnyPlan) -> list[Plan]:
    """Return the rounds of ``plan`` that have steps, in their order."""
    rounds = plan.rounds if isinstance(plan, CombinedPlan) else (plan,)
    return [part for part in rounds if isinstance(part, Plan) and not part.empty]


def control_plane_error(rounds: Sequence[Plan]) -> GuardError | None:
    """Return the refusal if a master, an etcd member or a load balancer would join, leave or be repaired."""
    names: list[str] = []
    for plan in rounds:
        if {plan.adds_to, plan.removes_from} & _CONTROL_PLANE:
            names += [host.name for host in plan.hosts]
    if not names:
        return None
    prune = " --prune" if any(plan.removes_from for plan in rounds) else ""
    return GuardError(
        f"a job does not add, repair or remove masters, etcd members or load balancers: {shown(host_list(names))}",
        hint=f"run it by hand: scaler apply{prune}",
    )


def changed_hosts(rounds: Sequence[Plan]) -> set[str]:
    """Return the hosts that join, leave, or get other files, labels or taints; a new annotation does not count."""
    names: set[str] = set()
    for plan in rounds:
        if plan.adds_to or plan.removes_from:
            names.update(host.name for host in plan.hosts)
        names.update(plan.reconfigured_hosts)
    return names


def exceeds_max_change(guards: Guards, rounds: Sequence[Plan], changed_before: Collection[str] = ()) -> str:
    """Return why the change is larger than ``max_change`` allows, or an empty string if it is not."""
    names = sorted(changed_hosts(rounds).union(changed_before))
    if guards.max_change is None or len(names) <= guards.max_change:
        return ""
    return f"it would change {len(names)} hosts ({shown(host_list(names))}), and max_change is {guards.max_change}"


def below_min_ready(guards: Guards, rounds: Sequence[Plan], ready_nodes: Collection[str]) -> str:
    """Return why a drain or a removal would leave too few Ready nodes, or an empty string.

    Nodes count from the round in which they join: the command checks each later round again, with the real nodes.
    """
    ready = set(ready_nodes)
    for plan in rounds:
        leaving = [host.name for host in plan.leaving]
        for batch in (leaving, *plan.batches(DrainStep)):
            unavailable = sorted(ready.intersection(batch))
            left = len(ready) - len(unavailable)
            if unavailable and left < (guards.min_ready or 0):
                return (
                    f"without {shown(host_list(unavailable))}, {left} nodes of the whole cluster would be Ready, "
                    f"and min_ready is {guards.min_ready}"
                )
        ready.difference_update(leaving)
        ready.update(plan.hosts_of(Tag.ADDS_NODE))
    return ""
