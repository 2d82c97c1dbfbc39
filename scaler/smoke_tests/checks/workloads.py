"""Check Deployments and StatefulSets."""

from __future__ import annotations

from typing import Any

from scaler.clients.kube import resources
from scaler.smoke_tests.checks import DELETION_SECONDS, ApiCheck, CheckContext, is_ready

_SECONDS = 45.0


def _deployment_rolls(context: CheckContext) -> str:
    name = context.target.name("rolled")

    def status() -> dict[str, Any]:
        found = [each for each in context.objects("Deployment") if each["metadata"]["name"] == name]
        return {"wanted": found[0]["metadata"]["generation"], **found[0].get("status", {})} if found else {}

    def done(generation: int) -> bool:
        result = status()
        counts = [result.get(count, 0) for count in ("replicas", "updatedReplicas", "availableReplicas")]
        return result.get("observedGeneration", 0) >= generation and counts == [1, 1, 1]

    if not context.until(lambda: done(1), _SECONDS):
        return "a Deployment of one pod did not become available in time"
    before = _pod_uids(context, name)
    container = {"name": "rolled", "env": [{"name": "VERSION", "value": "2"}]}
    changes = {"spec": {"template": {"spec": {"containers": [container]}}}}
    context.kube.patch(resources.DEPLOYMENTS, name, changes, namespace=context.namespace, strategic=True)
    if not context.until(lambda: done(2), _SECONDS):
        return "the rolling update of a Deployment to its new version did not finish in time"
    # A terminating old pod is enough here. The check pod-life measures deletion, when no other check keeps the node
    # busy.
    if not context.until(lambda: not before & _pod_uids(context, name), _SECONDS):
        return "the old pod of a Deployment still runs after its rollout"
    return ""


def _pod_uids(context: CheckContext, name: str) -> set[str]:
    """Return the UIDs of the Deployment's pods that are not being deleted."""
    return {
        each["metadata"]["uid"]
        for each in context.objects("Pod")
        if each["metadata"].get("labels", {}).get("part") == "rolled"
        and each["metadata"]["labels"]["number"] == name.rpartition("-")[2]
        and "deletionTimestamp" not in each["metadata"]
    }


def _statefulset_orders(context: CheckContext) -> str:
    first, second = (f"{context.target.name('ordered')}-{ordinal}" for ordinal in (0, 1))

    def first_ready() -> bool:
        pod = context.pod(first)
        return pod is not None and is_ready(pod)

    if not context.until(lambda: first_ready() or context.pod(second) is not None, _SECONDS):
        return "the first pod of a StatefulSet is not Ready in time"
    if not first_ready():
        return "the second pod of a StatefulSet was created before the first one was Ready"
    if why := context.ready(second):
        return f"the second pod of a StatefulSet: {why}"
    for name in (first, second):
        output = context.run(name, "hostname").strip()
        if output != name:
            return f"pod {name} of a StatefulSet has the host name {output}"
    before = (context.pod(first) or {})["metadata"]["uid"]
    context.kube.delete(resources.PODS, [first], namespace=context.namespace)

    def replaced() -> bool:
        found = context.pod(first)
        return found is not None and found["metadata"]["uid"] != before and is_ready(found)

    # The replacement has the same name, so it is created only after the old pod has been deleted.
    seconds = DELETION_SECONDS + _SECONDS
    if not context.until(replaced, seconds):
        return f"pod {first} of a StatefulSet was deleted, and not replaced in time"
    return ""


CHECKS = (
    # A Deployment on this node completes a rolling update.
    ApiCheck("deployment-rolls", "workloads", _deployment_rolls, needs=("main", "rolled")),
    # A StatefulSet's pods are created in order, and a deleted pod is created again with the same name.
    ApiCheck("statefulset-orders", "workloads", _statefulset_orders, needs=("main", "ordered")),
)
