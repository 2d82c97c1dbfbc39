"""Respect the annotations that protect nodes and pods from the Cluster Autoscaler and Karpenter."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.drain.forecast.node_data import empty_dir_losses, host_path_losses
from scaler.drain.forecast.obstacles import Cause
from scaler.model.plans.pods import Fate

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping

    from scaler.model.drain import Drain
    from scaler.model.findings import Finding
    from scaler.model.plans.pods import Leaving
    from scaler.model.pods import Pod
    from scaler.model.state import Node

SAFE_TO_EVICT = "cluster-autoscaler.kubernetes.io/safe-to-evict"
SAFE_VOLUMES = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
SCALE_DOWN_DISABLED = "cluster-autoscaler.kubernetes.io/scale-down-disabled"
DO_NOT_DISRUPT = "karpenter.sh/do-not-disrupt"
_UNPROTECT = "remove the annotations that protect the nodes"
_MOVE_DATA = "move the data to other storage"
_TIE_TO_NODE = "keep the pods with their data, by a node selector or a PersistentVolume with a node affinity"


def node_protections(node: Node, *, returns: bool = False) -> Iterator[Finding]:
    """Yield an obstacle for each annotation that protects ``node``; one that ``returns`` is not scaled down."""
    for key in (DO_NOT_DISRUPT,) if returns else (SCALE_DOWN_DISABLED, DO_NOT_DISRUPT):
        if found := _protecting_annotation(node.metadata.annotations, key, "false"):
            yield Cause.protected.on(node.name, f"the Node ({found})", _UNPROTECT)


def node_obstacles(node: Node, drain: Drain) -> list[Finding]:
    """Return the protections of ``node`` that the options in ``drain`` do not pass."""
    return [] if drain.force else list(node_protections(node, returns=drain.nodes_return))


def pod_protections(pod: Pod) -> Iterator[Finding]:
    """Yield an obstacle if an annotation of ``pod`` protects the pod's node from a drain.

    As in the two autoscalers, only Karpenter's annotation counts on a DaemonSet's pod or a static pod.
    """
    annotations = pod.metadata.annotations
    if not annotations or pod.finished or pod.metadata.deleted:
        return
    found = _protecting_annotation(annotations, DO_NOT_DISRUPT, "false")
    if not (found or pod.mirror or (pod.owner and pod.owner.kind == "DaemonSet")):
        found = _protecting_annotation(annotations, SAFE_TO_EVICT, "true")
    if found:
        yield Cause.protected.on(pod.spec.node, f"{pod.key} ({found})", _UNPROTECT)


def pod_obstacles(leaving: Iterable[Leaving], pods: Mapping[str, Pod], drain: Drain) -> Iterator[Finding]:
    """Yield the obstacles to evicting the ``leaving`` pods with the options in ``drain``.

    ``pods`` has the API object of each leaving pod, by NAMESPACE/NAME.
    """
    for each in leaving:
        pod = pods[each.key]
        if not drain.force:
            yield from pod_protections(pod)
        yield from _loss_obstacles(without_accepted_losses(each, pod), empty_dir_losses(pod).values(), drain)


def loses_empty_dirs(pod: Pod) -> bool:
    """Return whether the deletion of ``pod`` loses an emptyDir that no annotation gives up."""
    return not _accepted_losses(pod).issuperset(empty_dir_losses(pod).values())


def _loss_obstacles(pod: Leaving, empty_dirs: Collection[str], drain: Drain) -> Iterator[Finding]:
    """Yield an obstacle for each loss of ``pod`` or its data that the options in ``drain`` do not allow.

    ``empty_dirs`` are those of its losses that are emptyDirs.
    """
    if pod.fate is Fate.bare and not drain.force:
        yield Cause.bare.on(pod.node, pod.key)
    if pod.fate is Fate.once and not drain.force:
        yield Cause.once.on(pod.node, f"{pod.key} ({pod.reason})", "wait until they have finished")
    if pod.fate is Fate.daemon and not drain.ignore_daemonsets:
        yield Cause.daemon.on(pod.node, pod.key)
    if pod.loses and not pod.stays and not drain.allow_volume_loss:
        blocker = f"{pod.key} ({', '.join(pod.loses)})"
        if any(loss not in empty_dirs for loss in pod.loses):
            yield Cause.data.on(pod.node, blocker, _TIE_TO_NODE if drain.nodes_return else _MOVE_DATA)
        elif not drain.allow_emptydir_loss:
            yield Cause.empty_dir.on(pod.node, blocker)


def without_accepted_losses(leaving: Leaving, pod: Pod) -> Leaving:
    """Return ``leaving`` without the losses that the pod's safe-to-evict annotations accept."""
    annotations = pod.metadata.annotations
    if SAFE_TO_EVICT not in annotations and SAFE_VOLUMES not in annotations:
        return leaving
    accepted = _accepted_losses(pod)
    loses = tuple(loss for loss in leaving.loses if loss not in accepted)
    fate = Fate.moves if _is_safe_to_evict(pod) and leaving.fate in {Fate.bare, Fate.once} else leaving.fate
    return leaving.model_copy(update={"loses": loses, "fate": fate})


def _accepted_losses(pod: Pod) -> set[str]:
    """Return the losses that annotations accept: a hostPath only by its name, and never a PersistentVolume."""
    names = {name.strip() for name in pod.metadata.annotations.get(SAFE_VOLUMES, "").split(",")}
    if _is_safe_to_evict(pod):
        names.update(empty_dir_losses(pod))
    losses = empty_dir_losses(pod) | host_path_losses(pod)
    return {loss for name, loss in losses.items() if name in names}


def _is_safe_to_evict(pod: Pod) -> bool:
    return pod.metadata.annotations.get(SAFE_TO_EVICT, "").strip().lower() == "true"


def _protecting_annotation(annotations: Mapping[str, str], key: str, harmless: str) -> str:
    """Return KEY=VALUE if the annotation is set to any value but ``harmless``, else an empty string."""
    value = annotations.get(key, harmless)
    return "" if value.strip().lower() == harmless else f"{key}={value}"
