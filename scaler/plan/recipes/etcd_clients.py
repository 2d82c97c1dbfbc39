"""Add the update of the pod network's list of etcd members to a plan that changes or repairs the members."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import GuardError
from scaler.plan.plan import StepSpec

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.model.etcd_list import EtcdList
    from scaler.plan.plan import Plan

STEP = "etcd_clients_updated"
_MANY_BATCHES = 30


def add_to(plan: Plan, found: EtcdList, staying: Sequence[str], joining: Sequence[str], nodes: Collection[str]) -> Plan:
    """Return ``plan`` with the update, if the list differs from the URLs of ``staying`` and ``joining`` members.

    ``nodes`` are the new and the lost hosts that have a Node now.
    Raises GuardError if scaler cannot update the list, and the list has no member that stays.
    """
    urls = sorted({*staying, *joining})
    if not (difference := found.difference(urls)):
        return plan
    if found.obstacle:
        manual = f"scaler does not update the list, since {found.obstacle}"
        # The removal of a permanently lost member breaks nothing that still works.
        if not found.reaches(urls) and not plan.dead:
            raise GuardError(
                f"{found.title} has no member that stays, so no new pod would get an address; {manual}",
                hint=f"nothing was changed; first {found.manual_update(staying or [*found.copies[0], *joining])}",
            )
        warning = f"{difference}; {manual}; after this run, {found.manual_update(urls)}"
        of_tool = f"{found.tool}, after this run: {found.tool_update(urls)}"
        return plan.model_copy(update={"warnings": (*plan.warnings, warning, of_tool)})
    steps = _steps(plan, has_member=found.reaches(staying) and not found.restart_until)
    counts = _count_restarts(steps, found.pods - sum(name in nodes for name in plan.dead), nodes)
    pods = " and later the ".join(map(str, counts))
    warnings = [
        (
            f"{difference}: this run updates ConfigMap {found.config_map}, and restarts the {pods} pods of "
            f"{found.daemonset}, {found.max_unavailable} at a time; update {found.tool_config} yourself afterwards"
        )
    ]
    if sum(counts) > _MANY_BATCHES * found.max_unavailable:
        warnings.append(
            "for a faster restart, raise maxUnavailable first: "
            f"scaler kubectl -- -n {found.namespace} edit daemonset {found.daemonset}"
        )
    untouched = f"{plan.untouched}; but the CNI's pods restart"
    return plan.model_copy(update={"steps": steps, "untouched": untouched, "warnings": (*plan.warnings, *warnings)})


def _count_restarts(steps: Sequence[StepSpec], running: int, nodes: Collection[str]) -> list[int]:
    """Return how many pods each update restarts: the ``running`` ones, and those of nodes that have joined by then."""
    counts, joined = [], set[str]()
    for spec in steps:
        if spec.has("adds-node"):
            joined.update(spec.hosts)
        elif spec.step == STEP:
            counts.append(running + len(joined.difference(nodes)))
    return counts


def _steps(plan: Plan, *, has_member: bool) -> tuple[StepSpec, ...]:
    """Return the plan's steps with the update of the list.

    If a lost member is replaced, the list is also updated right after the removal, unless it ``has_member`` that runs.
    """
    steps, last = list(plan.steps), {spec.step: at for at, spec in enumerate(plan.steps)}
    if not plan.adds_to and not plan.removes_from:
        return (*steps, StepSpec(step=STEP, hosts=plan.present))
    if plan.joining or not plan.dead:
        # All new members vote by then, and no running member has left.
        at = last["etcd_lists_rolled"]
        steps.insert(at, StepSpec(step=STEP, hosts=steps[at].hosts))
    if plan.dead and not (plan.joining and has_member):
        # etcd's quorum does not wait for the restarts.
        steps.insert(last["member_removed"] + 1, StepSpec(step=STEP, hosts=plan.dead))
    return tuple(steps)
