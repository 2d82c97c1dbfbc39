"""List and evict pods through kubectl, and read the budgets, volumes and Jobs that a drain depends on."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from scaler.gateways.kube import KubeError
from scaler.gateways.parallel import Threads
from scaler.model import versions
from scaler.model.pods import Pod
from scaler.model.workload import Attachment, BatchJob, Budget, PersistentVolume, Workload

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.gateways.kube import JsonObject, Kube
    from scaler.model.pods import Owner
    from scaler.model.state import Node

_NOT_FOUND = "(NotFound)"
_AT_ONCE = 8
_ALL_PODS_SECONDS = 600


def on_node(kube: Kube, node: str) -> list[Pod]:
    """Return every pod of ``node``."""
    output = kube.call(["get", "pods", "--all-namespaces", f"--field-selector=spec.nodeName={node}", "-o", "json"])
    return [Pod.model_validate(each) for each in json.loads(output)["items"]]


def by_node(kube: Kube, nodes: Sequence[Node], names: Iterable[str] | None = None) -> dict[str, list[Pod]]:
    """Return the pods of the nodes called ``names``, or of all ``nodes``."""
    if names is not None:
        chosen = list(names)
        with Threads(_AT_ONCE) as pool:
            return dict(zip(chosen, pool.map(lambda name: on_node(kube, name), chosen), strict=True))
    found: dict[str, list[Pod]] = {node.name: [] for node in nodes}
    for item in json.loads(kube.call(["get", "pods", "-A", "-o", "json"], timeout=_ALL_PODS_SECONDS))["items"]:
        if item["spec"].get("nodeName") in found:
            found[item["spec"]["nodeName"]].append(Pod.model_validate(item))
    return found


def workload(kube: Kube, nodes: Sequence[Node], names: Iterable[str] | None = None) -> Workload:
    """Return the pods of the nodes called ``names``, or of all ``nodes``, with all volumes and budgets."""
    with Threads(2) as pool:
        volumes, guards = pool.submit(persistent_volumes, kube), pool.submit(budgets, kube)
        found = by_node(kube, nodes, names)
        owners = jobs(kube, (pod for several in found.values() for pod in several))
        return Workload(nodes, found, volumes.result(), guards.result(), owners)


def jobs(kube: Kube, pods: Iterable[Pod]) -> list[BatchJob]:
    """Return every Job, if one of ``pods`` runs for a Job."""
    if not any(pod.owner and pod.owner.kind == "Job" and not pod.finished for pod in pods):
        return []
    output = kube.call(["get", "jobs.batch", "-A", "-o", "json"])
    return [BatchJob.model_validate(each) for each in json.loads(output)["items"]]


def named(kube: Kube, namespace: str, name: str) -> Pod | None:
    """Return one pod, None if it does not exist."""
    found = kube.get("pods", [name], namespace=namespace)
    return Pod.model_validate(found[0]) if found else None


def in_namespace(kube: Kube, namespace: str) -> list[Pod]:
    """Return every pod of ``namespace``."""
    return [Pod.model_validate(each) for each in kube.get("pods", namespace=namespace)]


def controller(kube: Kube, namespace: str, owner: Owner) -> JsonObject | None:
    """Return a pod's controller; None if it was deleted, {} if the API server refuses to return it."""
    group, _, version = owner.api_version.rpartition("/")
    kind = f"{owner.kind}.{version}.{group}" if group else owner.kind
    try:
        found = kube.get(kind, [owner.name], namespace=namespace)
    except KubeError:
        return {}
    return next((each for each in found if each["metadata"].get("uid") == owner.uid), None)


def last_warning(kube: Kube, namespace: str, name: str) -> str:
    """Return reason and message of the newest Warning event about the object called ``name``."""
    selector = f"--field-selector=involvedObject.name={name},type=Warning"
    parsed = json.loads(kube.call(["get", "events", "-n", namespace, selector, "-o", "json"]))["items"]
    newest = max(parsed, key=lambda each: each.get("lastTimestamp") or each.get("eventTime") or "", default=None)
    return f"{newest['reason']}: {newest['message']}" if newest else ""


def evict(kube: Kube, namespace: str, name: str, uid: str, kubernetes: str) -> str:
    """Evict exactly the pod with ``uid``; return the reason if the API refuses, empty if it does not or finds no pod.

    The API respects PodDisruptionBudgets.
    """
    version = "policy/v1" if versions.minor(kubernetes) >= (1, 22) else "policy/v1beta1"
    eviction = {
        "apiVersion": version,
        "kind": "Eviction",
        "metadata": {"name": name, "namespace": namespace},
        "deleteOptions": {"preconditions": {"uid": uid}},
    }
    path = f"/api/v1/namespaces/{namespace}/pods/{name}/eviction"
    try:
        kube.call(["create", "--raw", path, "-f", "-"], stdin=json.dumps(eviction))
    except KubeError as e:
        return "" if _NOT_FOUND in e.message else e.message.removeprefix("kubectl create --raw: ")
    return ""


def end_at_once(kube: Kube, pods: Iterable[Pod]) -> None:
    """Force-delete ``pods``, without waiting for a kubelet; only for a node that is verified as permanently lost."""
    spaces: dict[str, list[str]] = {}
    for pod in pods:
        spaces.setdefault(pod.metadata.namespace, []).append(pod.metadata.name)
    how = ["--ignore-not-found", "--force", "--grace-period=0", "--wait=false"]
    for namespace, names in spaces.items():
        kube.call(["delete", "pods", *names, "-n", namespace, *how])


def budgets(kube: Kube) -> list[Budget]:
    """Return every PodDisruptionBudget."""
    output = kube.call(["get", "poddisruptionbudgets", "--all-namespaces", "-o", "json"])
    return [Budget.model_validate(each) for each in json.loads(output)["items"]]


def persistent_volumes(kube: Kube) -> list[PersistentVolume]:
    """Return every PersistentVolume."""
    return [PersistentVolume.model_validate(item) for item in kube.get("persistentvolumes")]


def attachments(kube: Kube, node: str) -> list[Attachment]:
    """Return the VolumeAttachments of ``node``."""
    found = [Attachment.model_validate(item) for item in kube.get("volumeattachments.storage.k8s.io")]
    return [each for each in found if each.spec.node == node]


def wanted(kube: Kube, namespace: str, stateful_set: str, ordinal: int) -> bool:
    """Return whether a StatefulSet needs a pod with this ordinal."""
    for item in kube.get("statefulsets", [stateful_set], namespace=namespace):
        spec = item["spec"]
        start = int(spec.get("ordinals", {}).get("start", 0))
        return start <= ordinal < start + int(spec.get("replicas", 1))
    return False
