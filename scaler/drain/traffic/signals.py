"""Set and remove the marks that keep load balancers away from a Node. Marks that others have set stay."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import resources
from scaler.model import traffic_signal
from scaler.model.node_marks import Marks
from scaler.model.state import Node, Taint
from scaler.model.traffic_signal import ANNOTATION, LABEL, TAINT_EFFECT, TAINT_KEY

if TYPE_CHECKING:
    from collections.abc import Callable, Collection
    from datetime import datetime

    from scaler.clients.kube import JsonObject, Kube


def missing_marks(present: Marks, now: datetime, own: Collection[str] = ()) -> Marks:
    """Return the marks to add to the ``present`` ones, with the annotation that lists them beside the ``own`` ones."""
    marks = Marks()
    listed = set(own)
    if LABEL not in present.labels:
        marks |= Marks(labels={LABEL: "true"})
        listed.add("label")
    if all(taint.key != TAINT_KEY for taint in present.taints):
        # The Cluster Autoscaler reads the value as a Unix time.
        marks |= Marks(taints=(Taint(key=TAINT_KEY, value=str(int(now.timestamp())), effect=TAINT_EFFECT),))
        listed.add("taint")
    return marks | Marks(annotations={ANNOTATION: " ".join(sorted(listed))})


def add(kube: Kube, name: str, now: datetime) -> None:
    """Give the Node ``name`` the marks that it lacks."""

    def changes(node: Node, taints: list[JsonObject]) -> JsonObject:
        present = Marks(labels=node.metadata.labels, taints=node.spec.taints)
        marks = missing_marks(present, now, traffic_signal.own_marks(node))
        if not marks.keys and traffic_signal.is_out_of_service(node):
            return {}
        return {
            "metadata": {"labels": marks.labels, "annotations": marks.annotations},
            "spec": {"taints": [*taints, *(taint.model_dump() for taint in marks.taints)]},
        }

    update_node(kube, name, changes)


def remove(kube: Kube, name: str) -> None:
    """Remove the marks that scaler has set on the Node ``name``."""

    def changes(node: Node, taints: list[JsonObject]) -> JsonObject:
        if not traffic_signal.is_out_of_service(node):
            return {}
        labels = {LABEL: None} if "label" in traffic_signal.own_marks(node) else {}
        kept = [taint for taint in taints if not traffic_signal.is_own_taint(node, Taint.model_validate(taint))]
        return {"metadata": {"labels": labels, "annotations": {ANNOTATION: None}}, "spec": {"taints": kept or None}}

    update_node(kube, name, changes)


def update_node(kube: Kube, name: str, changes: Callable[[Node, list[JsonObject]], JsonObject]) -> None:
    """Patch the Node in one write, so that its annotation is always true; ``changes`` gets it with its taints."""

    def attempt() -> None:
        body = kube.find(resources.NODES, name)
        if body is None:
            return
        patch = changes(Node.model_validate(body), body.get("spec", {}).get("taints") or [])
        if not patch:
            # Perhaps only the response to an earlier attempt was lost.
            return
        # The patch replaces the whole list of taints.
        patch["metadata"]["resourceVersion"] = body["metadata"]["resourceVersion"]
        kube.patch(resources.NODES, name, patch)

    kube.retry_on_conflict(attempt)
