"""Predict what new taints and removed labels of Nodes mean for the pods that run there."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import PreflightError
from scaler.model.summaries import FEW, host_list, shown
from scaler.plan.drain.scheduling import PodRules, is_evicted_by

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from scaler.model.node_marks import MarksChange
    from scaler.model.pods import Pod
    from scaler.model.state import Node
    from scaler.model.workload import Workload


def nodes_after(nodes: Iterable[Node], changes: Mapping[str, MarksChange]) -> tuple[Node, ...]:
    """Return ``nodes`` with their labels and taints after the ``changes``."""
    return tuple(changes[node.name].applied_to(node) if node.name in changes else node for node in nodes)


def check(workload: Workload, changes: Mapping[str, MarksChange], *, allow_pending: bool) -> list[str]:
    """Return warnings about the pods that their Nodes no longer accept after the ``changes``.

    Without ``allow_pending``, raises PreflightError if a taint evicts a pod that no Node accepts afterwards.
    """
    nodes = nodes_after(workload.by_name.values(), changes)
    pods_by_warning: dict[str, list[Pod]] = {}
    pending = []
    for name, change in changes.items():
        before = _as_schedulable(workload.by_name[name])
        after = change.applied_to(before)
        for pod in workload.pods.get(name, ()):
            if pod.finished or pod.mirror or pod.metadata.deleted:
                continue
            rules = PodRules(workload, pod, staying=())
            is_evicted = any(is_evicted_by(pod, taint) for taint in change.added.taints)
            is_daemon = pod.owner is not None and pod.owner.kind == "DaemonSet"
            reason = rules.rejection(after)
            if is_evicted and is_daemon:
                warning = "a new NoExecute taint deletes pods of DaemonSets"
            elif is_evicted and all(rules.rejection(node) for node in nodes):
                warning = "a new NoExecute taint evicts pods that no node accepts afterwards"
                pending.append(pod)
            elif is_evicted or not reason or rules.rejection(before):
                continue
            elif is_daemon:
                warning = f"DaemonSets may delete their pods, and cannot start them there again ({reason})"
            else:
                warning = f"running pods cannot be scheduled there again ({reason})"
            pods_by_warning.setdefault(warning, []).append(pod)
    if pending and not allow_pending:
        raise PreflightError(
            _about(pending, "a new NoExecute taint would evict pods that no node accepts afterwards"),
            hint="give the pods a toleration, or use the effect NoSchedule; to evict them anyway, use --allow-pending",
        )
    return [_about(pods, warning) for warning, pods in pods_by_warning.items()]


def _as_schedulable(node: Node) -> Node:
    """Return ``node`` without a cordon and its present taints, which would hide the effect of a change."""
    spec = node.spec.model_copy(update={"unschedulable": False, "taints": ()})
    return node.model_copy(update={"spec": spec})


def _about(pods: list[Pod], text: str) -> str:
    """Return ``text`` between the nodes and the names of ``pods``."""
    nodes = shown(host_list(pod.spec.node for pod in pods))
    names = ", ".join(pod.key for pod in pods[:FEW])
    if len(pods) > FEW:
        names += f" and {len(pods) - FEW} more"
    return f"{nodes}: {text}: {names}"
