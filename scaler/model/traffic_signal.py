"""The marks of a Node that tell load balancers to send it no traffic."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from scaler.model.state import Node, Taint

# With this key, kube-proxy's /healthz fails. The effect keeps no pod off the node.
TAINT_KEY = "ToBeDeletedByClusterAutoscaler"
TAINT_EFFECT = "PreferNoSchedule"
# The clouds' controllers, MetalLB and Calico leave out a Node with this label.
LABEL = "node.kubernetes.io/exclude-from-external-load-balancers"
# Present while scaler has the node out of service. It lists the marks that scaler has set: "label", "taint", or both.
ANNOTATION = "scaler.dev/out-of-service"


def is_out_of_service(node: Node) -> bool:
    """Return whether scaler has taken ``node`` out of service, and has not put it back."""
    return ANNOTATION in node.metadata.annotations


def own_marks(node: Node) -> set[str]:
    """Return which of "label" and "taint" scaler has set on ``node``."""
    return set(node.metadata.annotations.get(ANNOTATION, "").split())


def lacks_own_mark(node: Node) -> bool:
    """Return whether someone has removed a mark that scaler has set, as the Cluster Autoscaler does when it starts."""
    is_present = {"taint": has_taint(node), "label": LABEL in node.metadata.labels}
    return not all(is_present.get(mark, True) for mark in own_marks(node))


def is_own_taint(node: Node, taint: Taint) -> bool:
    """Return whether scaler has set ``taint``, and not the Cluster Autoscaler or an operator."""
    return "taint" in own_marks(node) and (taint.key, taint.effect) == (TAINT_KEY, TAINT_EFFECT)


def has_taint(node: Node) -> bool:
    """Return whether ``node`` has the taint, whoever set it."""
    return any(taint.key == TAINT_KEY for taint in node.spec.taints)


def serves(node: Node) -> bool:
    """Return whether load balancers in front of the workers can use ``node``; a cordon does not keep them from it."""
    if has_taint(node) or LABEL in node.metadata.labels:
        return False
    return node.takes_pods if node.is_master else node.ready
