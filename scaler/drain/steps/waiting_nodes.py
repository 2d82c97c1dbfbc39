"""Keep evicted pods off the nodes that a rolling change drains later, and off those that are known not to answer."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.kube import each_node, nodes
from scaler.clients.kube.errors import is_kubelet_down
from scaler.clients.parallel import run_each
from scaler.drain.traffic.signals import update_node
from scaler.errors import ScalerError
from scaler.model.findings import Finding
from scaler.model.plans.step import DrainStep
from scaler.model.run_state import RunState
from scaler.model.state import WAITING_TAINT

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from scaler.clients.kube import JsonObject, Kube
    from scaler.engine.context import RunContext
    from scaler.model.state import Node

_AT_ONCE = 8
_PROBE_SECONDS = 5.0


class WaitingNodes:
    """The nodes whose drain has not begun. They have a taint from the first eviction of the run until then."""

    def __init__(self, context: RunContext) -> None:
        self._context = context
        self._names = context.plan.hosts_of(DrainStep)
        self._are_tainted = False

    def begin_drain(self, nodes: Collection[Node], *, moves_pods: bool) -> None:
        """Untaint the cordoned ``nodes``; if the drain ``moves_pods``, taint the nodes that still wait."""
        begun = {node.name for node in nodes}
        self._names = [name for name in self._names if name not in begun]
        untaint(self._context.kube, nodes)
        if moves_pods and not self._are_tainted:
            self._are_tainted = True
            # Without the taint, pods only move more often.
            run_each(self._names, lambda name: self.taint(name, "PreferNoSchedule"), at_once=_AT_ONCE)

    def taint(self, name: str, effect: str) -> None:
        """Taint a Node until its drain begins, or the run ends."""
        update_node(self._context.kube, name, partial(_tainted, effect))


def _silent_nodes(context: RunContext) -> frozenset[str]:
    """Return the plan's unhealthy hosts whose Nodes are still Ready, although their kubelets do not answer."""
    skipped = context.plan.unhealthy_hosts
    ready = [node.name for node in nodes(context.kube, skipped) if node.ready] if skipped else []
    errors = run_each(ready, context.kube.within(_PROBE_SECONDS).probe_kubelet)
    return frozenset(name for name, error in errors.items() if is_kubelet_down(error))


def taint_silent_nodes(context: RunContext) -> None:
    """Keep the scheduler from the silent nodes until the run ends: it would use them until they count as NotReady."""
    for name in context[SILENT_NODES]:
        context[WAITING_NODES].taint(name, "NoSchedule")


def untaint(kube: Kube, nodes: Iterable[Node]) -> None:
    """Remove the taint from those of ``nodes`` that have it."""
    names = [node.name for node in nodes if _has_taint(node)]
    for error in run_each(names, lambda name: update_node(kube, name, _untainted), at_once=_AT_ONCE).values():
        if error:
            raise error


def _has_taint(node: Node) -> bool:
    return any(taint.key == WAITING_TAINT for taint in node.spec.taints)


def _tainted(effect: str, _node: Node, taints: list[JsonObject]) -> JsonObject:
    taint = {"key": WAITING_TAINT, "effect": effect}
    return {} if taint in taints else {"metadata": {}, "spec": {"taints": [*taints, taint]}}


def _untainted(node: Node, taints: list[JsonObject]) -> JsonObject:
    kept = [taint for taint in taints if taint["key"] != WAITING_TAINT]
    return {"metadata": {}, "spec": {"taints": kept or None}} if _has_taint(node) else {}


def _untaint_all(context: RunContext) -> None:
    """At the end of the run, remove the taints of nodes that were not drained, also those of an interrupted run."""
    try:
        untaint(context.kube, each_node(context.kube))
    except ScalerError as e:
        fix = f"to remove it: scaler kubectl -- taint nodes --all {WAITING_TAINT}-"
        message = f"nodes may still have the taint {WAITING_TAINT}: {e.message}"
        context.warn(Finding.action("waiting-taint-left", message, fix=fix))


SILENT_NODES = RunState(_silent_nodes)
WAITING_NODES = RunState(WaitingNodes, finish=_untaint_all)
