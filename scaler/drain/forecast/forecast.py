"""Predict the drain of nodes that are removed together."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.drain.forecast import annotations as drain_annotations
from scaler.drain.forecast import budgets, fates, node_data, outages, surge
from scaler.drain.forecast.fates import describe_finalizers
from scaler.drain.forecast.obstacles import Cause
from scaler.drain.forecast.placement import PodPlacement, place_pods
from scaler.model import scheduling
from scaler.model.findings import Finding
from scaler.model.plans.pods import Fate
from scaler.model.pods import HOSTNAME

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

    from scaler.drain.forecast.budgets import Blocked
    from scaler.model.drain import Drain
    from scaler.model.plans.pods import Leaving
    from scaler.model.pods import Pod
    from scaler.model.workload import Workload


_ROOM = "add a node, repair one that is not Ready, or make room"


class Forecast(NamedTuple):
    """The predicted fate of each pod, and the ``obstacles`` that prevent the drain with its current options."""

    pods: tuple[Leaving, ...] = ()
    obstacles: tuple[Finding, ...] = ()
    warnings: tuple[Finding, ...] = ()

    @property
    def fits(self) -> bool:
        """Return whether there is room for every pod, whichever nodes the scheduler picks."""
        return not any(pod.pending or pod.tight for pod in self.pods)


def forecast(workload: Workload, names: Collection[str], drain: Drain, *, joining: bool = False) -> Forecast:
    """Predict the drain of the nodes ``names``; their pods are packed into the other nodes whose pods were read.

    ``joining`` means that a new node is added before the drain. The new node's size is not known, so no pod is packed.
    """
    pods = {pod.key: pod for name in names for pod in workload.pods[name]}
    data = node_data.find(workload, names, drain)
    operated = fates.operated_kinds(workload, pods.values())
    leaving = fates.classify_pods([*pods.values()], data.by_pod, workload.jobs, operated)
    places = _place_pods(workload, names, _moving(leaving, pods), drain, joining=joining)
    leaving = tuple(_with_place(workload, pod, pods[pod.key], places.get(pod.key), drain) for pod in leaving)
    cramped = {key: place.why_not_beside for key, place in places.items()}
    leaving = outages.with_outages(workload, leaving, pods, cramped)
    evicted = [pods[pod.key] for pod in leaving if not pod.stays and not pods[pod.key].metadata.deleted]
    found = [*drain_annotations.pod_obstacles(leaving, pods, drain)]
    warnings = []
    for node in (workload.by_name[name] for name in sorted(names)):
        found += drain_annotations.node_obstacles(node, drain)
        if node.metadata.finalizers and not drain.nodes_return:
            warnings.append(Finding.note("node-finalizers", describe_finalizers(node)))
    found += data.obstacles
    warnings += data.warnings
    # A pod that loses a local volume needs only --allow-volume-loss, not --allow-pending too. A pod that is already
    # down does not block the replacement of its node.
    missing = [pod for pod in leaving if pod.pending and data.local.isdisjoint(pods[pod.key].claims)]
    for pod in (pod for pod in missing if pods[pod.key].working or not joining):
        if drain.nodes_return and not pod.returns and pods[pod.key].working:
            found.append(Cause.no_return.on(pod.node, pod.key, _return_hint(workload, pods[pod.key])))
        if not drain.allow_pending:
            pinned = _is_pinned(workload, pods[pod.key])
            remedy = "remove nodeName from the workload's pod template" if pinned else _ROOM
            cause = Cause.down if drain.nodes_return else Cause.room
            found.append(cause.on(pod.node, f"{pod.key} ({pod.reason})", remedy))
    budget_obstacles, budget_warnings = _check_budgets(workload, evicted, leaving, cramped, drain)
    found += [*budget_obstacles, *(outage_obstacles(leaving) if drain.no_outage else ())]
    warnings += [*budget_warnings, *outages.as_warnings(leaving), *_tight_fit_warnings(leaving)]
    if not drain.no_outage:
        warnings += outages.possible_outages(workload, (pods[pod.key] for pod in leaving if pod.surges))
    return Forecast(leaving, tuple(found), tuple(warnings))


def outage_obstacles(leaving: Iterable[Leaving]) -> list[Finding]:
    """Return an obstacle for each node and workload that will have no Ready pod."""
    found = []
    for pod in (pod for pod in leaving if pod.outage):
        change = _ROOM if pod.pending else "remove these reasons, or run a second replica"
        found.append(Cause.outage.on(pod.node, pod.outage, f"{change}; or leave out --no-outage"))
    return list(dict.fromkeys(found))


def _check_budgets(
    workload: Workload, evicted: Sequence[Pod], leaving: Sequence[Leaving], cramped: Mapping[str, str], drain: Drain
) -> tuple[list[Finding], list[Finding]]:
    """Return the obstacles and the warnings about the budgets of the ``evicted`` pods."""
    lost = {pod.key for pod in leaving if not pod.starts_elsewhere}
    found, warnings = [], []
    for blocked in budgets.find_blocked(workload, evicted, lost):
        pod = blocked.pod
        may_surge = blocked.lacks_one and not (surge.why_no_surge(workload, pod) or cramped.get(pod.key))
        if may_surge and drain.surge_for_budgets:
            continue
        if drain.ignore_budgets:
            message = f"{pod.key} is deleted if its budget refuses the eviction: {blocked.reason}"
            warnings.append(Finding.impact("budget-ignored", message, subject=pod.spec.node))
        elif blocked.permanent:
            found.append(_obstacle(blocked, drain, may_surge=may_surge))
        else:
            message = f"the drain waits for {pod.key}: {blocked.reason}"
            warnings.append(Finding.impact("budget-delays-drain", message, subject=pod.spec.node))
    return found, warnings


def _is_pinned(workload: Workload, pod: Pod) -> bool:
    return pod.owner is not None and pod.owner.uid in workload.pinned


def _return_hint(workload: Workload, pod: Pod) -> str:
    # A pod with a nodeName bypasses the scheduler.
    return "" if _is_pinned(workload, pod) else scheduling.return_hint(pod, workload.by_name[pod.spec.node])


def _moving(leaving: Sequence[Leaving], pods: Mapping[str, Pod]) -> list[Pod]:
    """Return the pods whose replacements need room."""
    moving = []
    for each in leaving:
        pod = pods[each.key]
        # A StatefulSet replaces a pod only when that is deleted.
        is_replaced = bool(pod.metadata.deleted) or pod.is_released
        if not pod.placeholder and (each.fate is Fate.ordered or (each.fate is Fate.moves and not is_replaced)):
            moving.append(pod)
    return moving


def _place_pods(
    workload: Workload, names: Collection[str], moving: Sequence[Pod], drain: Drain, *, joining: bool
) -> dict[str, PodPlacement]:
    """Return the placement of each ``moving`` pod; with ``joining``, only of those that cannot run on the new node."""
    tied = {
        p.key: f"its node selector names {p.spec.node}" for p in moving if joining and HOSTNAME in p.spec.node_selector
    }
    tied |= {p.key: f"its template sets nodeName: {p.spec.node}" for p in moving if _is_pinned(workload, p)}
    free = [pod for pod in moving if pod.key not in tied]
    places = {} if joining else place_pods(workload, free, names, nodes_return=drain.nodes_return)
    return places | {key: PodPlacement(why_pending=reason) for key, reason in tied.items()}


def _with_place(workload: Workload, leaving: Leaving, pod: Pod, place: PodPlacement | None, drain: Drain) -> Leaving:
    if place is None:
        return leaving
    reason = place.why_pending
    if place.deferred:
        until = "returns" if drain.nodes_return else "is deleted"
        reason = f"by its topology spread constraint, Pending until {leaving.node} {until}"
    elif not reason and (rule := scheduling.unevaluated_constraint(pod)):
        reason = f"its {rule} is not evaluated"
    changes = {
        "room_on": place.node,
        "pending": bool(place.why_pending),
        "tight": place.tight,
        "deferred": place.deferred,
        "reason": reason,
        "returns": drain.nodes_return and bool(place.why_pending) and not _return_hint(workload, pod),
    }
    return leaving.model_copy(update=changes)


def _obstacle(blocked: Blocked, drain: Drain, *, may_surge: bool) -> Finding:
    node, subject = blocked.pod.spec.node, f"{blocked.pod.key} ({blocked.reason})"
    if may_surge:
        return Cause.surge.on(node, subject)
    # --ignore-budgets cannot be combined with --no-outage.
    if blocked.lacks_lost and not drain.no_outage:
        return Cause.budget_of_lost.on(node, subject)
    meta = blocked.budget.metadata
    remedy = (
        "start more replicas, or cordon the node if an operator then moves the pod, or change the budget: "
        f"scaler kubectl -- edit poddisruptionbudget {meta.name} --namespace {meta.namespace}"
    )
    return Cause.budget.on(node, subject, remedy)


def _tight_fit_warnings(leaving: Sequence[Leaving]) -> Iterator[Finding]:
    tight = [pod for pod in leaving if pod.tight]
    if tight and not any(pod.pending for pod in leaving):
        yield Finding.impact(
            "little-room",
            f"the nodes that stay have little room: {len(tight)} of the pods fit only if the scheduler distributes "
            "them well; if one stays Pending, the drain fails after its timeout",
        )
