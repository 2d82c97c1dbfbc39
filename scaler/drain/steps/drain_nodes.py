"""Evict the pods of nodes, and wait until they run on other nodes and their volumes are detached.

The pods of a permanently lost node are deleted at once, since it has no kubelet to terminate them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import nodes, pods
from scaler.clients.parallel import run_each
from scaler.drain.forecast.annotations import node_obstacles
from scaler.drain.steps import drained
from scaler.drain.steps.evicted import EVICTED
from scaler.drain.steps.node_drain import NodeDrain, refusal
from scaler.drain.steps.order import Turns
from scaler.drain.steps.replicas import Replicas, SharedTurns
from scaler.drain.steps.waiting_nodes import WAITING_NODES, taint_silent_nodes
from scaler.drain.traffic import traffic
from scaler.engine.host_identity import is_same, not_planned
from scaler.errors import ScalerError
from scaler.model.drain import Drain
from scaler.model.plans import pods as plan_pods
from scaler.model.plans.step import DrainStep, NoUndo, Right, Tag

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.engine.context import RunContext
    from scaler.model.inventory import Subject
    from scaler.model.plans.plan import AnyPlan
    from scaler.model.plans.step import Failures


class DrainNodes(DrainStep, NoUndo):
    """Ensure that only pods that end with their node are left on the nodes, and that no other volume is attached."""

    name = "nodes_drained"
    title = "Drain nodes"
    phase = "Drain"
    words = "evict pods"
    tags = (Tag.AWAITS_EVICTED_PODS,)
    rights = (Right.DRAIN,)

    def describe(self, plan: AnyPlan, settings: object) -> Sequence[str]:
        """Describe what happens to each pod."""
        del settings
        drain = plan.drain or Drain()
        evicted = [pod for pod in plan.pods if pod.node not in plan.dead]
        budgets = "despite their budgets" if drain.ignore_budgets else "as their budgets allow"
        lines = [
            f"Evict its pods {budgets}. Wait at most {drain.timeout} s until they are Ready elsewhere.",
            *plan_pods.as_lines(evicted),
        ]
        for name in plan.dead:
            ended = ", ".join(pod.key for pod in plan.pods if pod.node == name) or "none"
            lines.append(f"{name} is permanently lost, so its pods are deleted without waiting for it: {ended}.")
        return lines

    def changed_nodes(self, context: RunContext, names: Sequence[str]) -> dict[str, str]:
        """Read the drained nodes and their workloads again."""
        return drained.changes(context, names)

    def apply(self, context: RunContext, hosts: Sequence[Subject]) -> Failures:
        """Drain all hosts in parallel, each with its own timeout; StatefulSet pods keep their order over all hosts."""
        taint_silent_nodes(context)
        by_name = {node.name: node for node in nodes(context.kube, [host.name for host in hosts])}
        names = [host.name for host in hosts if host.name in by_name]
        failures = {name: not_planned(by_name[name]) for name in names if not is_same(context.plan, by_name[name])}
        drain = context.plan.drain or Drain()
        for name in set(names).difference(context.plan.dead):
            # An annotation may be newer than the plan.
            if protections := node_obstacles(by_name[name], drain):
                failures.setdefault(name, refusal(protections))
        names = [name for name in names if name not in failures]
        if names and context[drained.DRAINED].keys() >= set(names):
            context.step_result = "Drain nodes again"
            return failures | _drain_again(context, names)
        context[EVICTED].record(names)
        if drain.nodes_return:
            begun = [by_name[name] for name in names]
            context[WAITING_NODES].begin_drain(begun, moves_pods=context[EVICTED].moves(names))
        for group in context[EVICTED].groups(names):
            context[EVICTED].refresh()
            failures |= drain_in_parallel(context, group)
            for name in group:
                context[EVICTED].end_drain(name, failed=name in failures)
        traffic.stop_after_drain(context, [name for name in names if name not in failures])
        return failures


def keep_drained(context: RunContext, names: Collection[str]) -> Failures:
    """Drain the nodes again while they change, for a step that may wait before it stops them."""
    failures: Failures = {}
    while changes := drained.changes(context, set(names) - failures.keys()):
        for name, why in changes.items():
            context.announce(f"{name} is drained again: {why}")
        failures |= _drain_again(context, list(changes))
    return failures


def _drain_again(context: RunContext, names: Sequence[str]) -> Failures:
    """Drain the nodes that have changed since their drain."""
    failures = drain_in_parallel(context, names)
    context[EVICTED].has_failed |= bool(failures)
    return failures


def drain_in_parallel(context: RunContext, names: Sequence[str], *, replaced: bool = True) -> Failures:
    """Drain nodes in parallel, with the options of the plan; return those that failed, with the reasons.

    Without ``replaced``, the drain does not wait until the pods run on other nodes.
    """
    turns = Turns(name for name in names if name not in context.plan.dead)
    shared = SharedTurns()

    def drain(name: str) -> str:
        """Drain one node, or delete the pods of a lost one; return the reason for a failure."""
        try:
            if name in context.plan.dead:
                return _delete_pods(context, name)
            return NodeDrain(context, name, turns, Replicas(context, name, shared) if replaced else None).run()
        finally:
            turns.leave(name)

    results = run_each(names, drain, at_once=len(names) or 1)
    failures = {}
    for name, result in results.items():
        if isinstance(result, ScalerError):
            failures[name] = result.message
        elif result:
            failures[name] = result
    return failures


def _delete_pods(context: RunContext, name: str) -> str:
    """Delete the pods of a permanently lost node, after a check that the Node is not Ready."""
    if any(node.ready for node in nodes(context.kube, [name])):
        return "its kubelet reports again: it is not dead, and nothing was done to it"
    pods.end_at_once(context.kube, pods.on_node(context.kube, name))
    return ""


DRAIN_NODES = DrainNodes()
