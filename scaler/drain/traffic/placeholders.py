"""Keep a DaemonSet off a node, whatever its pods tolerate.

A DaemonSet's controller creates no pod for a node that has one. A placeholder is such a pod, which never runs because
its scheduler does not exist.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.kube import AlreadyExistsError, pods, resources
from scaler.clients.kube.pods import PLACEHOLDER_LABEL, placeholder_id
from scaler.errors import StepError
from scaler.model.pods import Pod
from scaler.model.services import as_selector
from scaler.smoke_tests.daemonsets import GENERATION_LABEL

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.kube import JsonObject, Kube
    from scaler.engine.context import RunContext
    from scaler.model.state import Node
    from scaler.smoke_tests.daemonsets import SiteDaemonSet

SCHEDULER = "scaler-placeholder"
_HOLD_SECONDS = 10.0


def hold(context: RunContext, daemonset: SiteDaemonSet, node: Node) -> None:
    """Delete the DaemonSet's pod for ``node`` with its grace period, and put a placeholder in its place."""
    kube = context.kube
    placeholder = _build(daemonset, node.name)
    placeholder_name = placeholder["metadata"]["name"]

    def swap() -> bool:
        by_name = _live_pods(kube, daemonset, node)
        if by_name.pop(placeholder_name, None) and not by_name:
            return False
        for name, pod in by_name.items():
            # The controller creates no pod beside a terminating one. Without a grace period, there would be none.
            seconds = max(pod.spec.grace_seconds, 1)
            kube.delete(resources.PODS, [name], namespace=pod.metadata.namespace, grace_seconds=seconds)
        with suppress(AlreadyExistsError):
            kube.create([placeholder])
        # An unscheduled pod ends at once, so the controller may have been faster.
        return True

    if wait_while(context.clock, swap, timeout=_HOLD_SECONDS, every=0.1):
        raise StepError(f"its controller keeps replacing the pod {placeholder_name}")


def release(kube: Kube, name: str, *, but: Sequence[SiteDaemonSet] = ()) -> None:
    """Delete the placeholders for the node ``name``, so that its DaemonSets start their pods."""
    for pod in pods.placeholders_for(kube, name):
        if not any(daemonset.owns(pod) for daemonset in but):
            kube.delete(resources.PODS, [pod.metadata.name], namespace=pod.metadata.namespace)


def _live_pods(kube: Kube, daemonset: SiteDaemonSet, node: Node) -> dict[str, Pod]:
    """Return the DaemonSet's pods for ``node`` that are not being deleted, by name."""
    namespace = daemonset.metadata.namespace
    labels = as_selector(daemonset.selector)
    bodies = []
    # In this order, a pod that is scheduled meanwhile is in one of the lists.
    for bound_to in ("", node.name):
        bodies += kube.get(resources.PODS, namespace=namespace, labels=labels, fields=f"spec.nodeName={bound_to}")
    return {pod.metadata.name: pod for pod in map(Pod.model_validate, bodies) if daemonset.owns_for(pod, node)}


def _build(daemonset: SiteDaemonSet, name: str) -> JsonObject:
    """Return the placeholder for the node ``name``: the DaemonSet's own template, which admission accepts."""
    owner = daemonset.metadata
    template = daemonset.template
    metadata = {
        # Of two unscheduled pods from the same second, the controller keeps the one whose name comes first.
        "name": f"{owner.name[:200]}-0-placeholder-{placeholder_id(name)}",
        "namespace": owner.namespace,
        "labels": {
            **template.metadata.labels,
            # Without it, a rolling update would replace the pod as outdated.
            GENERATION_LABEL: daemonset.generation,
            PLACEHOLDER_LABEL: placeholder_id(name),
        },
        "annotations": {
            **template.metadata.annotations,
            PLACEHOLDER_LABEL: f"keeps the DaemonSet off {name}; see scaler status",
        },
        "ownerReferences": [
            {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": owner.name, "uid": owner.uid, "controller": True}
        ],
    }
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [name]}]}
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}
    spec = {**daemonset.raw_pod_spec, "nodeName": "", "affinity": affinity, "schedulerName": SCHEDULER}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
