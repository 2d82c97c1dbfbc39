"""Cordon the nodes that leave."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import nodes
from scaler.drain.traffic import traffic
from scaler.engine.host_identity import LEAVING_ANNOTATION, is_same, not_planned
from scaler.model.plans.step import Step

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.context import RunContext
    from scaler.model.inventory import Subject
    from scaler.model.plans.step import Failures
    from scaler.model.state import Node


class CordonNodes(Step):
    """Ensure that the nodes are cordoned; an annotation marks those that scaler cordoned."""

    name = "nodes_cordoned"
    title = "Cordon nodes"
    phase = "Cordon"
    words = "stop scheduling pods"
    description = ("Cordon the node, so that no new pod is scheduled on it.",)

    def apply(self, context: RunContext, hosts: Sequence[Subject]) -> Failures:
        """Annotate and cordon the nodes; those that an operator has already cordoned stay as they are."""
        existing = nodes(context.kube, [host.name for host in hosts])
        failures = {node.name: not_planned(node) for node in existing if not is_same(context.plan, node)}
        planned = [node for node in existing if node.name not in failures]
        to_cordon = [node.name for node in planned if not _is_cordoned_by_operator(node)]
        # Annotate first: if the run is killed in between, the next one must not take this cordon for an operator's.
        context.kube.annotate(to_cordon, {LEAVING_ANNOTATION: context.run})
        context.kube.cordon(to_cordon)
        self.wait_for_successors(context, hosts)
        return failures

    def wait_for_successors(self, context: RunContext, hosts: Sequence[Subject]) -> None:
        """Wait until load balancers use the nodes that have joined or returned: the next step may take one away."""
        are_lost = all(host.name in context.plan.dead for host in hosts)
        if not are_lost and traffic.wait_for_started_nodes(context):
            context.step_result = "Cordon nodes, and wait for load balancers"

    def undo(self, context: RunContext, host: Subject) -> None:
        """Uncordon the node if this run cordoned it, unless the plan has ``keep_cordon``."""
        if context.plan.drain and context.plan.drain.keep_cordon:
            return
        for node in nodes(context.kube, [host.name]):
            if context.is_ours(node.metadata.annotations.get(LEAVING_ANNOTATION, ""), host.name):
                context.kube.uncordon([node.name])
                context.kube.annotate([node.name], {LEAVING_ANNOTATION: None})


def _is_cordoned_by_operator(node: Node) -> bool:
    return node.spec.unschedulable and LEAVING_ANNOTATION not in node.metadata.annotations


CORDON_NODES = CordonNodes()
