"""Classify the pods of leaving nodes by their fate in a drain."""

from __future__ import annotations

import json
import shlex
from collections import Counter
from typing import TYPE_CHECKING

from scaler.drain.forecast.node_data import empty_dir_losses
from scaler.model import scheduling
from scaler.model.plans.pods import Fate, Leaving

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from scaler.model.pods import Pod
    from scaler.model.state import Node
    from scaler.model.workload import BatchJob, Workload


def describe_finalizers(node: Node) -> str:
    """Return a warning about the finalizers of ``node``, with the command that removes them; empty if it has none."""
    names = node.metadata.finalizers
    if not names:
        return ""
    patch = json.dumps({"metadata": {"$deleteFromPrimitiveList/finalizers": names}}, separators=(",", ":"))
    return (
        f"Node {node.name} is deleted only when its finalizers are removed: {', '.join(names)}; if their controller no "
        f"longer runs: scaler kubectl -- patch node {node.name} --patch {shlex.quote(patch)}"
    )


def may_be_operated(pod: Pod) -> bool:
    """Return whether ``pod`` runs once for a custom controller, which may be an operator or a batch system."""
    return bool(pod.owner and pod.owner.is_custom) and pod.spec.restart_policy != "Always"


def operated_kinds(workload: Workload, pods: Iterable[Pod]) -> set[tuple[str, str]]:
    """Return namespace and kind of the custom controllers that keep their ``pods`` by a budget until they may go.

    Such a pod does no work that an eviction would lose, whatever its restart policy.
    """
    kinds = set()
    for pod in pods:
        if pod.owner and may_be_operated(pod):
            is_held = any(budget.current and not budget.status.allowed for budget in workload.budgets_of(pod))
            # The operator has deleted the budget if the node is cordoned already.
            was_held = pod.metadata.uid in workload.once_operated or pod.owner.api_version.startswith("longhorn.io/")
            if is_held or was_held:
                kinds.add((pod.metadata.namespace, pod.owner.kind))
    return kinds


def classify_pods(
    pods: Sequence[Pod],
    lost: Mapping[str, Sequence[str]],
    jobs: Sequence[BatchJob] = (),
    operated: Collection[tuple[str, str]] = (),
) -> tuple[Leaving, ...]:
    """Return the fate and the lost data of each pod.

    ``lost`` is ``NodeData.by_pod``, and ``operated`` is a result of ``operated_kinds``.
    """
    evicted = Counter(pod.owner.uid for pod in pods if pod.owner and not (pod.finished or pod.metadata.deleted))
    by_uid = {job.metadata.uid: job for job in jobs}
    found = []
    for pod in pods:
        once = _why_not_restarted(pod, by_uid, evicted)
        found.append(_classify_pod(pod, lost.get(pod.key, ()), once, operated))
    return tuple(sorted(found, key=lambda each: (each.node, each.key)))


def _classify_pod(pod: Pod, lost: Sequence[str], once: str, operated: Collection[tuple[str, str]]) -> Leaving:
    owner, fate = pod.owner, _fate(pod, once=bool(once))
    if fate is Fate.once and owner and (pod.metadata.namespace, owner.kind) in operated:
        fate = Fate.operated
    return Leaving(
        node=pod.spec.node,
        namespace=pod.metadata.namespace,
        name=pod.metadata.name,
        uid=pod.metadata.uid,
        fate=fate,
        owner=f"{owner.kind}/{owner.name}" if owner else "",
        loses=(*empty_dir_losses(pod).values(), *lost),
        on_host=tuple(str(v.host_path.get("path", "")) for v in pod.spec.volumes if v.host_path is not None),
        reason=once if fate is Fate.once else "",
        tolerates_cordon=fate in {Fate.moves, Fate.ordered} and scheduling.tolerates_cordon(pod),
    )


def _fate(pod: Pod, *, once: bool) -> Fate:
    owner = pod.owner
    if pod.mirror:
        return Fate.mirror
    if pod.finished:
        return Fate.finished
    # Of the core kinds, only a ReplicationController creates pods.
    if owner is None or (owner.api_version == "v1" and owner.kind != "ReplicationController" and not once):
        return Fate.bare
    if once:
        return Fate.once
    return {"DaemonSet": Fate.daemon, "StatefulSet": Fate.ordered}.get(owner.kind, Fate.moves)


def _why_not_restarted(pod: Pod, jobs: Mapping[str, BatchJob], evicted: Mapping[str, int]) -> str:
    """Return why the pod's controller does not run it again after an eviction; empty if it does."""
    if pod.owner is None or pod.metadata.deleted:
        return ""
    owner = f"{pod.owner.kind} {pod.owner.name}"
    if job := jobs.get(pod.owner.uid):
        setting = job.fails_by(pod, evicted[pod.owner.uid])
        return f"{owner} fails by {setting}" if setting else ""
    policy = pod.spec.restart_policy
    return "" if policy == "Always" else f"restartPolicy {policy}, of {owner}"
