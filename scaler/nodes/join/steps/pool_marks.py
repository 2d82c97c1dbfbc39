"""Give a running Node the labels and taints of the inventory, or its earlier ones."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.kube import pods, resources
from scaler.errors import StepError
from scaler.model import traffic_signal
from scaler.model.findings import Finding
from scaler.model.node_marks import Marks, MarksChange, all_marks
from scaler.model.scheduling import is_evicted_by
from scaler.model.state import Node, Taint
from scaler.nodes.marks import ANNOTATION

if TYPE_CHECKING:
    from scaler.clients.kube import JsonObject
    from scaler.engine.host_context import StepContext


def update(context: StepContext, name: str, change: MarksChange) -> None:
    """Make ``change`` on the Node ``name`` in one write, which can be repeated."""

    def attempt() -> None:
        body = context.kube.find(resources.NODES, name)
        if body is None:
            raise StepError(f"the Node {name} was deleted during the run", hint="run the same command again")
        _patch_if_needed(context, body, change)

    context.kube.retry_on_conflict(attempt)


def revert(context: StepContext, name: str, change: MarksChange) -> None:
    """Undo ``change`` on the Node ``name``; values that others have set since then stay."""
    context.kube.retry_on_conflict(partial(_revert_once, context, name, change))


def _revert_once(context: StepContext, name: str, change: MarksChange) -> None:
    body = context.kube.find(resources.NODES, name)
    if body is None:
        return
    staying = all_marks(Node.model_validate(body)) - change.added
    returning = (change.removed | staying) - staying
    evicting = _evicting_taints(context, name, returning)
    reverse = MarksChange(removed=change.added, added=returning - evicting, new_record=change.old_record)
    _patch_if_needed(context, body, reverse)
    for taint in evicting.words:
        message = f"it does not get the taint {taint} back, since that would evict pods"
        fix = f"to set it anyway: scaler kubectl -- taint node {name} {taint}"
        context.warn(Finding.action("taint-not-restored", message, fix=fix, subject=name))


def _patch_if_needed(context: StepContext, body: JsonObject, change: MarksChange) -> None:
    """Patch the Node ``body``, unless it has ``change`` from a request whose response was lost."""
    node = Node.model_validate(body)
    after = change.applied_to(node)
    has_marks = node.metadata.labels == after.metadata.labels and set(node.spec.taints) == set(after.spec.taints)
    if not has_marks or node.metadata.annotations.get(ANNOTATION, "") != change.new_record:
        context.kube.patch(resources.NODES, node.name, patch_for(body, change))


def _evicting_taints(context: StepContext, name: str, marks: Marks) -> Marks:
    """Return the taints of ``marks`` that would evict a pod that runs on the Node ``name`` now."""
    if not marks.taints:
        return Marks()
    running = [pod for pod in pods.on_node(context.kube, name) if not pod.finished and not pod.mirror]
    evicting = Marks()
    for taint in marks.taints:
        if any(is_evicted_by(pod, taint) for pod in running):
            evicting |= Marks(taints=(taint,))
    return evicting


def patch_for(body: JsonObject, change: MarksChange) -> JsonObject:
    """Return the patch that makes ``change`` on the Node ``body``.

    A patch replaces the whole list of taints, so it names the Node's version, and fails if another writer came first.
    """
    before = Node.model_validate(body)
    after = change.applied_to(before)
    labels = {key: after.metadata.labels.get(key) for key in (*change.removed.labels, *change.added.labels)}
    # A taint that stays keeps its other fields, like timeAdded.
    present = {Taint.model_validate(taint): taint for taint in body.get("spec", {}).get("taints") or ()}
    taints = [present.get(taint) or taint.model_dump(exclude_defaults=True) for taint in after.spec.taints]
    annotations = {ANNOTATION: change.new_record or None}
    if traffic_signal.LABEL in change.added.labels and traffic_signal.is_out_of_service(before):
        # The label is now the inventory's, and stays when the node is put back into service.
        annotations[traffic_signal.ANNOTATION] = " ".join(traffic_signal.own_marks(before) - {"label"})
    metadata = {
        "resourceVersion": body["metadata"]["resourceVersion"],
        "labels": labels,
        "annotations": annotations,
    }
    return {"metadata": metadata, "spec": {"taints": taints}}
