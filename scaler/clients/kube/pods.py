"""List and delete pods, and read the budgets, volumes and Jobs that a drain depends on."""

from __future__ import annotations

import hashlib
from collections import Counter
from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.clients.kube import KubeError, ObjectChangedError, controllers, resources
from scaler.clients.parallel import Threads
from scaler.model.pods import Pod
from scaler.model.workload import Attachment, BatchJob, Budget, PersistentVolume, Workload

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from scaler.clients.kube import JsonObject, Kube
    from scaler.model.controllers import Replicated
    from scaler.model.pods import Owner
    from scaler.model.state import Node

_AT_ONCE = 8
PLACEHOLDER_LABEL = "scaler.dev/placeholder"


def on_node(kube: Kube, node: str) -> list[Pod]:
    """Return every pod of ``node``."""
    return [Pod.model_validate(each) for each in kube.get(resources.PODS, fields=f"spec.nodeName={node}")]


def by_node(kube: Kube, nodes: Sequence[Node], names: Iterable[str] | None = None) -> dict[str, list[Pod]]:
    """Return the pods of the nodes called ``names``, or of all ``nodes``."""
    if names is not None:
        chosen = list(names)
        with Threads(_AT_ONCE) as pool:
            return dict(zip(chosen, pool.map(lambda name: on_node(kube, name), chosen), strict=True))
    found: dict[str, list[Pod]] = {node.name: [] for node in nodes}
    for item in kube.get(resources.PODS):
        if item["spec"].get("nodeName") in found:
            found[item["spec"]["nodeName"]].append(Pod.model_validate(item))
    return found


def workload(kube: Kube, nodes: Sequence[Node], names: Iterable[str] | None = None, *, surge: bool = True) -> Workload:
    """Return the pods of the nodes called ``names``, or of all ``nodes``, with all that their drain depends on.

    ``surge`` is the variable drain_surge.
    """
    with Threads(2) as pool:
        volumes, guards = pool.submit(persistent_volumes, kube), pool.submit(budgets, kube)
        found = by_node(kube, nodes, names)
        evictable = [pod for several in found.values() for pod in several if _is_evictable(pod)]
        replicated = controllers.read(kube, evictable)
        limits = pool.submit(controllers.surge_limits, kube, replicated.values(), is_enabled=surge)
        return Workload(
            nodes,
            found,
            volumes.result(),
            guards.result(),
            jobs(kube, evictable),
            pinned=_pinned(kube, evictable, replicated),
            controllers=replicated,
            ready=_count_ready(kube, evictable, replicated, are_all=names is None),
            surge_limits=limits.result(),
        )


def _is_evictable(pod: Pod) -> bool:
    return pod.owner is not None and pod.is_evicted_by_drain


def _count_ready(
    kube: Kube, pods: Sequence[Pod], replicated: Mapping[str, Replicated], *, are_all: bool
) -> dict[str, int]:
    """Return the Ready pods in the cluster of each controller of ``pods``, unless that is deleted."""
    owners = {(pod.metadata.namespace, pod.owner) for pod in pods if pod.owner and pod.spec.restart_policy == "Always"}
    others = {(namespace, owner) for namespace, owner in owners if not controllers.is_replicated(owner)}
    counted = {pod.key: pod for pod in pods}
    for namespace in () if are_all else {namespace for namespace, _ in others}:
        counted |= {pod.key: pod for pod in in_namespace(kube, namespace)}
    seen = Counter(pod.owner.uid for pod in counted.values() if pod.owner and pod.working)
    counts = {owner.uid: seen[owner.uid] for _, owner in others}
    for uid, each in replicated.items():
        counts[uid] = seen[uid] if are_all else max(seen[uid], each.ready or 0)
    return counts


def pinned_controllers(kube: Kube, pods: Sequence[Pod]) -> frozenset[str]:
    """Return the UIDs of those controllers of ``pods`` whose template sets nodeName."""
    evictable = [pod for pod in pods if _is_evictable(pod)]
    return _pinned(kube, evictable, controllers.read(kube, evictable))


def _pinned(kube: Kube, pods: Sequence[Pod], replicated: Mapping[str, Replicated]) -> frozenset[str]:
    """Return the UIDs of the controllers whose template sets nodeName; one with pods on two nodes is not read."""
    nodes: dict[tuple[str, Owner], set[str]] = {}
    for pod in pods:
        if pod.owner:
            nodes.setdefault((pod.metadata.namespace, pod.owner), set()).add(pod.spec.node)

    def pinned_uid(key: tuple[str, Owner]) -> str:
        uid = key[1].uid
        if controllers.is_replicated(key[1]):
            return uid if uid in replicated and replicated[uid].node_name in nodes[key] else ""
        match controller(kube, *key):
            case {"spec": {"template": {"spec": {"nodeName": str(name)}}}} if name in nodes[key]:
                return uid
        return ""

    with Threads(_AT_ONCE) as pool:
        return frozenset(filter(None, pool.map(pinned_uid, [key for key in nodes if len(nodes[key]) == 1])))


def jobs(kube: Kube, pods: Iterable[Pod]) -> list[BatchJob]:
    """Return every Job, if one of ``pods`` runs for a Job."""
    if not any(pod.owner and pod.owner.kind == "Job" and not pod.finished for pod in pods):
        return []
    return [BatchJob.model_validate(each) for each in kube.get(resources.JOBS)]


def find_pod(kube: Kube, namespace: str, name: str) -> Pod | None:
    """Return one pod, None if it does not exist."""
    found = kube.find(resources.PODS, name, namespace=namespace)
    return Pod.model_validate(found) if found else None


def in_namespace(kube: Kube, namespace: str, labels: str = "") -> list[Pod]:
    """Return the pods of ``namespace`` that match the selector ``labels``."""
    return [Pod.model_validate(item) for item in kube.get(resources.PODS, namespace=namespace, labels=labels)]


def controller(kube: Kube, namespace: str, owner: Owner) -> JsonObject | None:
    """Return a pod's controller; None if it was deleted, {} if the API server refuses to return it."""
    try:
        found = kube.get(kube.resource_of(owner.api_version, owner.kind), [owner.name], namespace=namespace)
    except KubeError:
        return {}
    return next((each for each in found if each["metadata"].get("uid") == owner.uid), None)


def last_warning(kube: Kube, namespace: str, name: str) -> str:
    """Return reason and message of the newest Warning event about the object called ``name``."""
    events = kube.get(resources.EVENTS, namespace=namespace, fields=f"involvedObject.name={name},type=Warning")
    newest = max(events, key=lambda each: each.get("lastTimestamp") or each.get("eventTime") or "", default=None)
    return f"{newest['reason']}: {newest['message'].strip()}" if newest else ""


def end_at_once(kube: Kube, pods: Iterable[Pod]) -> None:
    """Force-delete ``pods``, without waiting for a kubelet; only for a node that is verified as permanently lost."""
    for meta in (pod.metadata for pod in pods):
        # The successor of a StatefulSet's pod has the same name.
        with suppress(ObjectChangedError):
            same = {"uid": meta.uid}
            kube.delete(resources.PODS, [meta.name], namespace=meta.namespace, grace_seconds=0, preconditions=same)


def placeholder_id(node: str) -> str:
    """Return the value of PLACEHOLDER_LABEL for ``node``, whose name can be too long for a label."""
    return hashlib.sha256(node.encode()).hexdigest()[:10]


def placeholders_for(kube: Kube, node: str) -> list[Pod]:
    """Return the unscheduled pods that keep DaemonSets off ``node``."""
    labels = f"{PLACEHOLDER_LABEL}={placeholder_id(node)}"
    return list(kube.scan(resources.PODS, Pod, labels=labels, fields="spec.nodeName="))


def delete_orphans(kube: Kube, node: str, *, may_still_run: bool = False) -> None:
    """Delete the pod objects of a deleted Node; Kubernetes would leave them in their Services for up to a minute.

    While their containers ``may_still_run``, the pods stay that must not run twice, like those of a StatefulSet.
    """
    orphans = on_node(kube, node)
    if may_still_run:
        orphans = [pod for pod in orphans if pod.owner and pod.owner.kind in {"ReplicaSet", "DaemonSet", "Node"}]
    end_at_once(kube, [*orphans, *placeholders_for(kube, node)])


def budgets(kube: Kube) -> list[Budget]:
    """Return every PodDisruptionBudget."""
    return [Budget.model_validate(each) for each in kube.get(resources.DISRUPTION_BUDGETS)]


def persistent_volumes(kube: Kube) -> list[PersistentVolume]:
    """Return every PersistentVolume."""
    return [PersistentVolume.model_validate(item) for item in kube.get(resources.PERSISTENT_VOLUMES)]


def attachments(kube: Kube, node: str) -> list[Attachment]:
    """Return the VolumeAttachments of ``node``."""
    found = [Attachment.model_validate(item) for item in kube.get(resources.VOLUME_ATTACHMENTS)]
    return [each for each in found if each.spec.node == node]


def needs_ordinal(kube: Kube, namespace: str, stateful_set: str, ordinal: int) -> bool:
    """Return whether a StatefulSet needs a pod with this ordinal."""
    for item in kube.get(resources.STATEFUL_SETS, [stateful_set], namespace=namespace):
        spec = item["spec"]
        start = int(spec.get("ordinals", {}).get("start", 0))
        return start <= ordinal < start + int(spec.get("replicas", 1))
    return False
