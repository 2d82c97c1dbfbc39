"""Predict the drain of nodes that are removed together."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.model.pods import HOSTNAME
from scaler.plan.drain import annotations as drain_annotations
from scaler.plan.drain import budgets, fates, placement, scheduling
from scaler.plan.drain.fates import describe_finalizers
from scaler.plan.drain.obstacles import Cause, Obstacle
from scaler.plan.pods import Fate

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence

    from scaler.model.pods import Pod
    from scaler.model.workload import Workload
    from scaler.plan.drain.budgets import Blocked
    from scaler.plan.plan import Drain
    from scaler.plan.pods import Leaving


class Forecast(NamedTuple):
    """The predicted fate of each pod, and the ``obstacles`` that prevent the drain with its current options."""

    pods: tuple[Leaving, ...] = ()
    obstacles: tuple[Obstacle, ...] = ()
    warnings: tuple[str, ...] = ()

    @property
    def fits(self) -> bool:
        """Return whether there is room for every pod, whichever nodes the scheduler picks."""
        return not any(pod.pending or pod.tight for pod in self.pods)


def forecast(workload: Workload, names: Collection[str], drain: Drain, *, joining: bool = False) -> Forecast:
    """Predict the drain of the nodes ``names``; their pods are packed into the other nodes whose pods were read.

    ``joining`` means that a new node is added before the drain. The new node's size is not known, so no pod is packed.
    """
    pods = {pod.key: pod for name in names for pod in workload.pods[name]}
    stranded = {} if drain.nodes_return else fates.stranded_claims(workload, names)
    local = fates.local_claims(workload, stranded)
    leaving = fates.classify_pods([*pods.values()], local, workload.jobs)
    leaving = _with_placements(workload, names, leaving, pods, joining=joining)
    if drain.nodes_return:
        back = {pod.key for pod in leaving if pod.pending and not _return_hint(workload, pods[pod.key])}
        leaving = tuple(pod.model_copy(update={"returns": pod.key in back}) for pod in leaving)
    evicted = [pods[pod.key] for pod in leaving if not pod.stays and not pods[pod.key].metadata.deleted]
    used = {claim for pod in evicted for claim in pod.claims}
    idle = {claim: node for claim, node in stranded.items() if claim not in used}
    found = [*drain_annotations.pod_obstacles(leaving, pods, drain)]
    if drain.respect_annotations:
        found += [each for name in sorted(names) for each in drain_annotations.node_protections(workload.by_name[name])]
    warnings = [text for name in sorted(names) if (text := describe_finalizers(workload.by_name[name]))]
    for claim, node in idle.items():
        volume = f"volume {workload.by_claim[claim].metadata.name} of claim {claim}"
        if claim in local and not drain.delete_emptydir_data:
            found.append(Obstacle(node, Cause.data, volume))
        warnings.append(f"{node}: no node that stays can use {volume}")
    # A pod that loses a local volume needs only --delete-emptydir-data, not --allow-pending too. A pod that is already
    # down does not block the replacement of its node.
    missing = [pod for pod in leaving if pod.pending and local.isdisjoint(pods[pod.key].claims)]
    for pod in (pod for pod in missing if pods[pod.key].working or not joining):
        if drain.nodes_return and not pod.returns and pods[pod.key].working:
            found.append(Obstacle(pod.node, Cause.no_return, pod.key, _return_hint(workload, pods[pod.key])))
        if not drain.allow_pending and (joining or not _no_worker_stays(workload, names)):
            pinned = _is_pinned(workload, pods[pod.key])
            remedy = "remove nodeName from the workload's pod template" if pinned else "add a node, or make room"
            cause = Cause.down if drain.nodes_return else Cause.room
            found.append(Obstacle(pod.node, cause, f"{pod.key} ({pod.reason})", remedy))
    lost = {pod.key for pod in leaving if not pod.starts_elsewhere}
    blocked = [*budgets.find_blocked(workload.budgets, evicted, lost)]
    found += [_obstacle(each) for each in blocked if each.permanent]
    warnings += [f"{e.pod.spec.node}: the drain waits for {e.pod.key}: {e.reason}" for e in blocked if not e.permanent]
    return Forecast(leaving, tuple(found), (*warnings, *_tight_fit_warnings(leaving)))


def _is_pinned(workload: Workload, pod: Pod) -> bool:
    return pod.owner is not None and pod.owner.uid in workload.pinned


def _return_hint(workload: Workload, pod: Pod) -> str:
    # A pod with a nodeName bypasses the scheduler.
    return "" if _is_pinned(workload, pod) else scheduling.return_hint(pod, workload.by_name[pod.spec.node])


def _with_placements(
    workload: Workload, names: Collection[str], leaving: Sequence[Leaving], pods: Mapping[str, Pod], *, joining: bool
) -> tuple[Leaving, ...]:
    # A terminating pod has been replaced already, except in a StatefulSet, which waits until the old pod is deleted.
    moving = [
        pods[pod.key]
        for pod in leaving
        if pod.fate is Fate.ordered or (pod.fate is Fate.moves and not pods[pod.key].metadata.deleted)
    ]
    staying = [node for node in workload.nodes if node.name not in names and node.name in workload.pods]
    moving = [pod for pod in moving if not pod.placeholder]
    tied = {
        p.key: f"its node selector names {p.spec.node}" for p in moving if joining and HOSTNAME in p.spec.node_selector
    }
    tied |= {p.key: f"its template sets nodeName: {p.spec.node}" for p in moving if _is_pinned(workload, p)}
    places = {} if joining else placement.place_pods(workload, [pod for pod in moving if pod.key not in tied], staying)
    places |= {key: placement.PodPlacement(why_pending=reason) for key, reason in tied.items()}

    def with_place(pod: Leaving) -> Leaving:
        if pod.key not in places:
            return pod
        place, rule = places[pod.key], scheduling.unevaluated_constraint(pods[pod.key])
        reason = place.why_pending or (f"its {rule} is not evaluated" if rule else "")
        changes = {"room_on": place.node, "pending": bool(place.why_pending), "tight": place.tight, "reason": reason}
        return pod.model_copy(update=changes)

    return tuple(map(with_place, leaving))


def _no_worker_stays(workload: Workload, names: Collection[str]) -> bool:
    """Return whether only masters stay, and none of them takes ordinary pods."""
    staying = (node for node in workload.nodes if node.name not in names)
    return all((node.is_master or node.name in workload.masters) and not node.takes_pods for node in staying)


def _obstacle(blocked: Blocked) -> Obstacle:
    meta = blocked.budget.metadata
    remedy = (
        "start more replicas, or cordon the node if an operator then moves the pod, or change the budget: "
        f"scaler kubectl -- edit poddisruptionbudget {meta.name} --namespace {meta.namespace}"
    )
    return Obstacle(blocked.pod.spec.node, Cause.budget, f"{blocked.pod.key} ({blocked.reason})", remedy)


def _tight_fit_warnings(leaving: Sequence[Leaving]) -> Iterator[str]:
    tight = [pod for pod in leaving if pod.tight]
    if tight and not any(pod.pending for pod in leaving):
        yield (
            f"the nodes that stay have little room: {len(tight)} of the pods fit only if the scheduler distributes "
            "them well; if one stays Pending, the drain fails after its timeout"
        )
