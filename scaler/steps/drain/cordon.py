"""Cordon the nodes that leave, and uncordon new nodes that passed the smoke tests."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.gateways.kube import nodes
from scaler.plan.recipes.add_node import RUN_ANNOTATION
from scaler.steps.base import Irreversible
from scaler.steps.host_identity import MARK, another, is_same
from scaler.steps.workers import kept_marks

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings, Subject
    from scaler.plan.plan import AnyPlan, Plan
    from scaler.steps.base import StepContext
    from scaler.steps.context import Failures, RunContext


class NodesCordoned:
    """Ensure that the nodes are cordoned; an annotation marks those that scaler cordoned."""

    title = "Cordon nodes"
    commits = ""

    def describe(self, plan: AnyPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del plan, settings
        return ["cordon it, so that no pod comes to it any more"]

    def apply(self, context: RunContext, hosts: Sequence[Subject]) -> Failures:
        """Annotate and cordon the nodes; those that an operator has already cordoned stay as they are."""
        found = nodes(context.kube, [host.name for host in hosts])
        failures = {node.name: another(node) for node in found if not is_same(context.plan, node)}
        ours = [node for node in found if node.name not in failures]
        to_cordon = [n.name for n in ours if not n.spec.unschedulable or MARK in n.metadata.annotations]
        if to_cordon:
            # Annotate first: if the run is killed in between, the next one must not take this cordon for an operator's.
            context.kube.call(["annotate", "nodes", *to_cordon, "--overwrite", f"{MARK}={context.run}"])
            context.kube.call(["cordon", *to_cordon])
        return failures

    def undo(self, context: RunContext, host: Subject) -> None:
        """Uncordon the node if this run cordoned it, unless the plan has ``keep_cordon``."""
        if context.plan.drain and context.plan.drain.keep_cordon:
            return
        for node in nodes(context.kube, [host.name]):
            if context.is_ours(node.metadata.annotations.get(MARK, ""), host.name):
                context.kube.call(["uncordon", node.name])
                context.kube.call(["annotate", "nodes", node.name, f"{MARK}-"])


CORDON_NODES = NodesCordoned()


class NodesOpened(Irreversible):
    """Ensure that the nodes are schedulable."""

    title = "Uncordon nodes"
    # From now on the node may run workloads.
    commits = "it has joined and stays; only what failed is missing"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        if plan.from_model and plan.from_model.cordoned:
            return [f"leave it cordoned, as {plan.from_model.compared} is"]
        return ["uncordon it"]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Uncordon all hosts' nodes."""
        names = [host.name for host in hosts]
        if not (context.plan.from_model and context.plan.from_model.cordoned):
            context.kube.call(["uncordon", *names])
        context.kube.call(["annotate", "nodes", *names, f"{RUN_ANNOTATION}-"])
        try:
            kept_marks.forget(context.kube, context.plan.marks, hosts)
        except ScalerError as e:
            context.warn(f"the ConfigMap kube-system/scaler-standby-… of {', '.join(names)} is left: {e.message}")
        return {}


UNCORDON_NODES = NodesOpened()
