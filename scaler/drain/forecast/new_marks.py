"""Predict what new taints and removed labels of Nodes mean for the pods that run there."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.drain import node_agents
from scaler.errors import PreflightError
from scaler.model.findings import Finding
from scaler.model.scheduling import PodRules, is_evicted_by, selects
from scaler.model.summaries import FEW, host_list, shown

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from scaler.model.node_marks import MarksChange
    from scaler.model.pods import Pod
    from scaler.model.state import Node
    from scaler.model.workload import Workload


def nodes_after(nodes: Iterable[Node], changes: Mapping[str, MarksChange]) -> tuple[Node, ...]:
    """Return ``nodes`` with their labels and taints after the ``changes``."""
    return tuple(changes[node.name].applied_to(node) if node.name in changes else node for node in nodes)


def check(workload: Workload, changes: Mapping[str, MarksChange], *, allow_pending: bool) -> list[Finding]:
    """Return warnings about the pods that their Nodes no longer accept after the ``changes``.

    Without ``allow_pending``, raises PreflightError if a taint evicts a pod that no Node accepts afterwards.
    """
    _must_keep_critical_daemons(workload, changes)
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
            elif not selects(pod, after):
                warning = (
                    f"running pods cannot be scheduled there again ({reason}), and a restart of the kubelet kills them"
                )
            else:
                warning = f"running pods cannot be scheduled there again ({reason})"
            pods_by_warning.setdefault(warning, []).append(pod)
    if pending and not allow_pending:
        raise PreflightError(
            _about(pending, "a new NoExecute taint would evict pods that no node accepts afterwards"),
            hint="give the pods a toleration, or use the effect NoSchedule; to evict them anyway, use --allow-pending",
        )
    return [Finding.impact("node-rejects-pods", _about(pods, warning)) for warning, pods in pods_by_warning.items()]


def _must_keep_critical_daemons(workload: Workload, changes: Mapping[str, MarksChange]) -> None:
    """Raise PreflightError if a node would lose a DaemonSet's pod that its other pods need."""
    evicted = []
    deselected = []
    for name, change in changes.items():
        node = workload.by_name[name]
        for pod in workload.pods.get(name, ()):
            if pod.finished or pod.metadata.deleted or not pod.owner or pod.owner.kind != "DaemonSet":
                continue
            role = node_agents.role_of(pod, has_external_service=False)
            is_needed = role is not node_agents.DaemonRole.workload or node_agents.is_critical(pod)
            if is_needed and any(is_evicted_by(pod, taint) for taint in change.added.taints):
                evicted.append(pod)
            # A label is the usual switch for other agents, like a device plugin.
            if (
                role is node_agents.DaemonRole.network
                and selects(pod, node)
                and not selects(pod, change.applied_to(node))
            ):
                deselected.append(pod)
    if evicted:
        raise PreflightError(
            _about(evicted, "a new NoExecute taint would delete pods of node-critical DaemonSets"),
            hint="give the DaemonSets a toleration, or use the effect NoSchedule; nothing was changed",
        )
    if deselected:
        raise PreflightError(
            _about(deselected, "with the new labels, DaemonSets of the network would delete their pods"),
            hint="change the node selector or affinity of the DaemonSets first; nothing was changed",
        )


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
