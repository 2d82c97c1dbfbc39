"""Add the update of the pod network's list of etcd members to a plan that changes or repairs the members."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.control_plane.etcd.clients import UPDATE_ETCD_CLIENTS
from scaler.control_plane.etcd.remove_member import REMOVE_MEMBER
from scaler.control_plane.steps.restart_api_servers import RESTART_API_SERVERS
from scaler.errors import GuardError
from scaler.model.findings import Finding
from scaler.model.plans.plan import StepSpec
from scaler.model.plans.step import Tag
from scaler.network.etcd_list import tool_action

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.model.plans.plan import Plan
    from scaler.network.etcd_list import EtcdList

_MANY_BATCHES = 30


def add_to(
    plan: Plan, etcd_list: EtcdList, staying: Sequence[str], joining: Sequence[str], nodes: Collection[str]
) -> Plan:
    """Return ``plan`` with an update of the CNI's ``etcd_list`` to the URLs of ``staying`` and ``joining`` members.

    ``nodes`` are the new and the lost hosts that have a Node now.
    Raises GuardError if scaler cannot update the list, and the list has no member that stays.
    """
    urls = sorted({*staying, *joining})
    difference = etcd_list.difference(urls)
    if not difference:
        return plan
    if etcd_list.obstacle:
        return _with_manual_update(plan, etcd_list, staying, joining)
    list_works = etcd_list.reaches(staying) and not etcd_list.restart_until
    steps = _steps_with_update(plan, list_works=list_works)
    lost_nodes = [name for name in plan.dead if name in nodes]
    restart_counts = _count_restarts(steps, etcd_list.pods - len(lost_nodes), nodes)
    restart = _restart_impact(etcd_list, difference, restart_counts)
    return plan.model_copy(update={"steps": steps, "warnings": (*plan.warnings, restart)})


def _with_manual_update(plan: Plan, etcd_list: EtcdList, staying: Sequence[str], joining: Sequence[str]) -> Plan:
    """Return ``plan`` with warnings on how to update the CNI's ``etcd_list`` by hand.

    Raises GuardError if the list has none of the ``staying`` and ``joining`` members.
    """
    urls = sorted({*staying, *joining})
    reason = f"scaler does not update the list, since {etcd_list.obstacle}"
    # The removal of a permanently lost member breaks nothing that still works.
    if not etcd_list.reaches(urls) and not plan.dead:
        # If no member stays, the list needs both its present members and the new ones during the change.
        interim_urls = staying or [*etcd_list.copies[0], *joining]
        raise GuardError(
            f"{etcd_list.title} has no member that stays, so no new pod would get an address; {reason}",
            hint=f"nothing was changed; first {etcd_list.manual_update(interim_urls)}",
        )
    list_action = Finding.action(
        "etcd-list-outdated",
        f"{etcd_list.difference(urls)}; {reason}",
        fix=f"after this run, {etcd_list.manual_update(urls)}",
    )
    return plan.with_warnings(list_action, tool_action(etcd_list, urls))


def _restart_impact(etcd_list: EtcdList, difference: str, restart_counts: Sequence[int]) -> Finding:
    """Return that the CNI's pods restart; ``restart_counts`` has their number for each update."""
    counts = " and later the ".join(map(str, restart_counts))
    message = (
        f"{difference}: this run updates ConfigMap {etcd_list.config_map}, and restarts the {counts} pods of "
        f"{etcd_list.daemonset}, {etcd_list.max_unavailable} at a time"
    )
    if sum(restart_counts) > _MANY_BATCHES * etcd_list.max_unavailable:
        message += (
            "; for a faster restart, raise maxUnavailable first: "
            f"scaler kubectl -- -n {etcd_list.namespace} edit daemonset {etcd_list.daemonset}"
        )
    return Finding.impact("cni-pods-restart", message)


def _count_restarts(steps: Sequence[StepSpec], running_pods: int, existing_nodes: Collection[str]) -> list[int]:
    """Return how many pods each update restarts: the running pods, and one for each node that has joined by then."""
    counts = []
    joined: set[str] = set()
    for spec in steps:
        if spec.matches(Tag.ADDS_NODE):
            joined.update(spec.hosts)
        elif spec.matches(UPDATE_ETCD_CLIENTS):
            new_nodes = joined.difference(existing_nodes)
            counts.append(running_pods + len(new_nodes))
    return counts


def _steps_with_update(plan: Plan, *, list_works: bool) -> tuple[StepSpec, ...]:
    """Return the plan's steps with the update of the CNI's list of etcd members.

    If a lost member is replaced, the list is also updated right after the removal, unless it still works.
    """
    is_repair = not plan.adds_to and not plan.removes_from
    if is_repair:
        return (*plan.steps, StepSpec(step=UPDATE_ETCD_CLIENTS.name, hosts=plan.present))
    steps = list(plan.steps)
    last_position = {spec.step: position for position, spec in enumerate(steps)}
    if plan.joining or not plan.dead:
        # When the API servers restart, all new members vote, and no running member has left.
        position = last_position[RESTART_API_SERVERS.name]
        steps.insert(position, StepSpec(step=UPDATE_ETCD_CLIENTS.name, hosts=steps[position].hosts))
    if plan.dead and not (plan.joining and list_works):
        # The lost member is removed first, so that etcd's quorum does not wait for the pods to restart.
        steps.insert(last_position[REMOVE_MEMBER.name] + 1, StepSpec(step=UPDATE_ETCD_CLIENTS.name, hosts=plan.dead))
    return tuple(steps)
