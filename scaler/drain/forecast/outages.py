"""Predict which workloads have no Ready pod during a drain, and which get a replacement first."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.drain.forecast import surge
from scaler.model.findings import Finding
from scaler.model.plans.pods import Fate
from scaler.model.summaries import host_list

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from scaler.model.plans.pods import Leaving
    from scaler.model.pods import Pod
    from scaler.model.workload import Workload


def serves(pod: Pod) -> bool:
    """Return whether ``pod`` is a Ready replica of a workload that runs all the time."""
    is_replica = pod.owner is not None and pod.spec.restart_policy == "Always" and not pod.placeholder
    return is_replica and pod.ready and not pod.metadata.deleted


def with_outages(
    workload: Workload, leaving: Sequence[Leaving], pods: Mapping[str, Pod], cramped: Mapping[str, str]
) -> tuple[Leaving, ...]:
    """Return the ``leaving`` pods with ``outage`` or ``surges``, where they are all Ready pods of their workload.

    ``cramped`` has the reason for each pod whose replacement finds a node only after the eviction.
    """
    changes: dict[str, dict[str, object]] = {}
    for replicas in _last_replicas(workload, leaving, pods):
        first = pods[replicas[0].key]
        if all(each.pending or each.deferred for each in _replaced_in_time(replicas)):
            why = "no other node accepts its pods"
        elif replicas[0].tolerates_cordon:
            why = surge.TOLERATES_CORDON
        elif len(replicas) > 1:
            why = surge.why_not_in_turn(workload, [pods[each.key] for each in replicas])
        else:
            why = surge.why_no_surge(workload, first) or cramped.get(first.key, "")
        outage = why and f"{workload.title_of(first)} will have no Ready pod: {why}"
        changes |= {each.key: {"outage": outage, "surges": not why and len(replicas) == 1} for each in replicas}
    return tuple(pod.model_copy(update=changes[pod.key]) if pod.key in changes else pod for pod in leaving)


def _last_replicas(workload: Workload, leaving: Sequence[Leaving], pods: Mapping[str, Pod]) -> Iterator[list[Leaving]]:
    """Yield the pods of each workload that has no Ready pod on a node that stays."""
    by_owner: dict[str, list[Leaving]] = {}
    for each in leaving:
        pod = pods[each.key]
        if each.fate in {Fate.moves, Fate.ordered} and pod.owner and serves(pod):
            by_owner.setdefault(pod.owner.uid, []).append(each)
    for uid, replicas in by_owner.items():
        if uid in workload.ready and workload.ready[uid] <= len(replicas):
            yield replicas


def _replaced_in_time(replicas: Sequence[Leaving]) -> Sequence[Leaving]:
    """Return the pods whose replacements can be Ready before the last eviction; a StatefulSet's last pod is not."""
    if replicas[0].fate is Fate.ordered and len(replicas) > 1:
        return sorted(replicas, key=lambda pod: pod.ordinal)[1:]
    return replicas


def possible_outages(workload: Workload, surging: Iterable[Pod]) -> Iterator[Finding]:
    """Yield each of the ``surging`` pods that is evicted even if its replacement does not become Ready."""
    for pod in surging:
        if surge.accepts_outage(workload, pod):
            message = (
                f"{workload.title_of(pod)} will have no Ready pod if a second one is not Ready within the timeout: "
                "its maxUnavailable allows that"
            )
            yield Finding.impact("possible-outage", message, subject=pod.spec.node)


def as_warnings(leaving: Iterable[Leaving]) -> list[Finding]:
    """Return a warning for each workload that will have no Ready pod."""
    nodes: dict[str, dict[str, None]] = {}
    for pod in leaving:
        if pod.outage:
            nodes.setdefault(pod.outage, {})[pod.node] = None
    return [Finding.impact("workload-outage", outage, subject=host_list(names)) for outage, names in nodes.items()]
