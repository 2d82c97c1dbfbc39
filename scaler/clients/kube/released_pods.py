"""Release a pod from its ReplicaSet, which then starts another one, and give it back.

A released pod lacks the label pod-template-hash, and stays in its Services. Its ReplicaSet remains an owner, and its
Deployment becomes its controller: any controller whose selector matches would adopt a pod without one, and delete it.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.kube import NotFoundError, pods, resources
from scaler.clients.kube.errors import dry_run_denial
from scaler.clients.parallel import Threads
from scaler.model.pods import RELEASED_HASH, RELEASED_PODS, TEMPLATE_HASH, released_on

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from scaler.clients.kube import JsonObject, Kube
    from scaler.model.pods import Pod
    from scaler.model.state import Node
    from scaler.model.workload import Workload

_AT_ONCE = 8


def record(kube: Kube, node: str, released: Iterable[str]) -> None:
    """Name the ``released`` pods in an annotation of their Node; call this before a pod is released."""
    with suppress(NotFoundError):
        kube.annotate([node], {RELEASED_PODS: " ".join(sorted(released)) or None})


def release(kube: Kube, workload: Workload, pod: Pod, *, dry_run: bool = False) -> None:
    """Take ``pod`` from its ReplicaSet, in one write; ``workload`` has its controllers."""
    deployment = workload.deployment_of(pod)

    def attempt() -> None:
        meta = _metadata(kube, pod)
        # Perhaps only the response to an earlier attempt was lost.
        if deployment is None or TEMPLATE_HASH not in meta.get("labels", ()):
            return
        owners = [{**owner, "controller": False} for owner in meta.get("ownerReferences", ())]
        controller = {"apiVersion": "apps/v1", "kind": "Deployment", "controller": True}
        changes = {
            "resourceVersion": meta["resourceVersion"],
            "labels": {TEMPLATE_HASH: None},
            "annotations": {RELEASED_HASH: meta["labels"][TEMPLATE_HASH]},
            "ownerReferences": [
                *owners,
                controller | {"name": deployment.metadata.name, "uid": deployment.metadata.uid},
            ],
        }
        _patch(kube, pod, changes, dry_run=dry_run)

    kube.retry_on_conflict(attempt)


def with_denials(kube: Kube, workload: Workload, surging: Iterable[Pod]) -> Workload:
    """Return ``workload`` with why the API denies a dry run of the release of ``surging`` pods."""
    by_key = {pod.key: pod for pod in surging}

    def denial(key: str) -> str:
        request = partial(release, kube, workload, by_key[key], dry_run=True)
        # A webhook that fails once is no reason for an outage.
        return dry_run_denial(request) and dry_run_denial(request)

    with Threads(_AT_ONCE) as pool:
        denied = {key: why for key, why in zip(by_key, pool.map(denial, by_key), strict=True) if why}
    return replace(workload, surge_limits=workload.surge_limits._replace(denied=denied)) if denied else workload


def give_back(kube: Kube, node: str, say: Callable[[str], None] = lambda _: None) -> None:
    """Let the ReplicaSets adopt the released pods of ``node``; each then deletes one pod, an unready one first."""
    for pod in pods.on_node(kube, node):
        if pod.is_released and not pod.metadata.deleted:
            owners = [each for each in _metadata(kube, pod).get("ownerReferences", ()) if each["kind"] != "Deployment"]
            changes = {
                "labels": {TEMPLATE_HASH: pod.metadata.annotations[RELEASED_HASH]},
                "annotations": {RELEASED_HASH: None},
                "ownerReferences": [each | {"controller": each["kind"] == "ReplicaSet"} for each in owners],
            }
            _patch(kube, pod, changes)
            say(f"{pod.key} belongs to its Deployment again, which deletes one of the two pods")
    record(kube, node, ())


def give_back_recorded(kube: Kube, nodes: Iterable[Node], say: Callable[[str], None]) -> None:
    """Give back the pods that an interrupted drain has left released on ``nodes``."""
    for node in nodes:
        if released_on(node):
            give_back(kube, node.name, say)


def _metadata(kube: Kube, pod: Pod) -> JsonObject:
    body = kube.find(resources.PODS, pod.metadata.name, namespace=pod.metadata.namespace)
    return dict(body["metadata"]) if body else {}


def _patch(kube: Kube, pod: Pod, metadata: JsonObject, *, dry_run: bool = False) -> None:
    name, namespace = pod.metadata.name, pod.metadata.namespace
    with suppress(NotFoundError):
        kube.patch(resources.PODS, name, {"metadata": metadata}, namespace=namespace, dry_run=dry_run)
