"""Find the running pods that a kubelet rejects at its start, when it admits all its pods again.

It kills such pods at once, regardless of disruption budgets.
"""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING, NamedTuple

from scaler.model import scheduling
from scaler.model.resources import Resources
from scaler.model.summaries import FEW

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from scaler.model.node_marks import MarksChange
    from scaler.model.pods import Pod
    from scaler.model.state import Node

_OS_LABEL = "kubernetes.io/os"


class RejectedPod(NamedTuple):
    """A pod that its kubelet would not admit again."""

    pod: Pod
    reason: str


def rejected_pods(node: Node, pods: Iterable[Pod], change: MarksChange | None = None) -> list[RejectedPod]:
    """Return the ``pods`` that the kubelet of ``node`` would reject, before or after a ``change`` of its labels."""
    running = [pod for pod in pods if not pod.finished and not pod.metadata.deleted]
    allocatable = Resources.from_quantities(node.status.allocatable)
    # Until its kubelet has reported, a new Node has no processors and no room for pods.
    exceeded = exceeded_resources(allocatable, running) if allocatable["cpu"] else []
    changed_node = change.applied_to(node) if change else node
    rejected = []
    for pod in running:
        if pod.owner and pod.owner.kind == "DaemonSet":
            # No drain moves it, and its controller deletes it by itself if the node does not match.
            continue
        reason = _mismatch(pod, node) or _mismatch(pod, changed_node)
        if not reason and (lacking := [name for name in exceeded if pod.requests[name]]):
            reason = f"the node's pods exceed its allocatable {' and '.join(lacking)}"
        if reason:
            rejected.append(RejectedPod(pod, reason))
    return rejected


def exceeded_resources(allocatable: Mapping[str, int], pods: Iterable[Pod]) -> list[str]:
    """Return the resources of which ``pods`` request more than is ``allocatable``."""
    requested = Resources()
    for pod in pods:
        # The kubelet has not granted the requests in the spec of such a pod.
        awaits_resize = any(condition.type == "PodResizePending" for condition in pod.status.conditions)
        if not pod.finished and not awaits_resize:
            requested.add(pod.requests)
    return [name for name, value in allocatable.items() if requested[name] > value]


def _mismatch(pod: Pod, node: Node) -> str:
    if pod.metadata.labels.get(_OS_LABEL, "linux") != "linux":
        return f"the label {_OS_LABEL} is not linux"
    if not scheduling.selects(pod, node):
        return "the node selector or affinity does not match the node's labels"
    for taint in node.spec.taints:
        if taint.effect == "NoExecute" and not pod.mirror and not scheduling.tolerates(pod, taint):
            return f"no toleration for the taint {taint.key}"
    return ""


def describe(rejected: Sequence[RejectedPod]) -> str:
    """Return what a restart does to the ``rejected`` pods of one node."""
    names = ", ".join(entry.pod.key for entry in rejected[:FEW])
    if len(rejected) > FEW:
        names += f" and {len(rejected) - FEW} more"
    reasons = "; ".join(dict.fromkeys(entry.reason for entry in rejected))
    return f"a restart of its kubelet would kill {names} ({reasons})"


def label_hint(node: Node, rejected: Sequence[RejectedPod]) -> str:
    """Return the advice to set the labels that the ``rejected`` pods select; empty if ``node`` lacks none."""
    missing: dict[str, str] = {}
    for entry in rejected:
        missing.update(entry.pod.spec.node_selector.items() - node.metadata.labels.items())
    labels = shlex.join(f"{key}={value}" for key, value in sorted(missing.items()))
    return f"to keep the pods: scaler kubectl -- label node {node.name} {labels} --overwrite" if missing else ""
