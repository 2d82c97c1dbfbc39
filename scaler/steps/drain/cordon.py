"""Cordon the nodes that leave, and uncordon new nodes that passed the smoke tests."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.gateways.kube import nodes
from scaler.install.installer import node_installer
from scaler.model.findings import Finding
from scaler.model.rejoin import BEFORE_ANNOTATION, RUN_ANNOTATION
from scaler.plan.step import NoUndo, Step, Tag
from scaler.steps.drain import one_node
from scaler.steps.host_identity import LEAVING_ANNOTATION, is_same, not_planned
from scaler.steps.service import traffic
from scaler.steps.workers import daemon_pods, kept_marks, startup_taint
from scaler.steps.workers.flush import flush_nodes

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings, Subject
    from scaler.model.state import Node
    from scaler.plan.plan import Plan
    from scaler.plan.step import Failures
    from scaler.steps.base import StepContext
    from scaler.steps.context import RunContext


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


class UncordonNodes(NoUndo):
    """Ensure that the nodes are schedulable."""

    name = "nodes_opened"
    title = "Uncordon nodes"
    phase = "Join the node"
    words = "uncordon"
    tags = (Tag.UNCORDONS_NEW_NODE,)
    completes_join = ("workers",)
    # From now on the node may run workloads.
    commits = "it has joined and stays; only what failed is missing"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        if reference := node_installer(plan).cordoned_like:
            return [f"Leave the node cordoned, as {reference} is."]
        return ["Uncordon the node."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Uncordon the hosts' nodes, delete the records that the join needed, and warn of failing DaemonSets."""
        flush_nodes(context, hosts)
        names = [host.name for host in hosts]
        context.step_result = _uncordon_and_summarize(context, names)
        one_node.note_growth(context)
        # Remove the annotations that name the run and hold the node's state before the join.
        context.kube.annotate(names, {RUN_ANNOTATION: None, BEFORE_ANNOTATION: None})
        try:
            # While a removed host waits for reuse (on standby), a ConfigMap keeps its labels and taints.
            # The Node has them again, so delete that ConfigMap.
            labels_and_taints_by_host = context.plan.marks
            kept_marks.forget(context.kube, labels_and_taints_by_host, hosts)
        except ScalerError as e:
            message = f"the ConfigMap kube-system/scaler-standby-… of {', '.join(names)} is left: {e.message}"
            context.warn(Finding.note("standby-configmap-left", message))
        if context.cluster.settings.verify_daemonsets == "warn":
            # New workers of a pool may join with a startup taint, which delays DaemonSet pods.
            # The report then waits for those pods before it warns.
            startup_taint_candidates = startup_taint.candidates(context.plan)
            were_tainted = bool(startup_taint_candidates)
            daemon_pods.report(context, names, were_tainted=were_tainted)
        return {}


def _uncordon_and_summarize(context: StepContext, names: Sequence[str]) -> str:
    """Uncordon the nodes ``names``, except for the nodes that the plan keeps cordoned.

    Return the step's result line if any node stays cordoned, and otherwise an empty string.
    """
    # New nodes may be copies of an existing node, the reference node. If that is cordoned, they stay cordoned too.
    # cordoned_like is then the reference node's name, and otherwise empty.
    cordoned_reference_node = node_installer(context.plan).cordoned_like
    if cordoned_reference_node:
        return f"Nodes left cordoned, like {cordoned_reference_node}"
    # A host rejoins if it was a node of the cluster before this run.
    rejoins = context.plan.rejoins
    kept_cordoned_in_whole_plan = [name for name, rejoin in rejoins.items() if rejoin.stays_cordoned]
    kept_cordoned = [name for name in kept_cordoned_in_whole_plan if name in names]
    if len(kept_cordoned) == len(names):
        return "Nodes left cordoned"
    context.kube.uncordon(name for name in names if name not in kept_cordoned)
    if kept_cordoned:
        return f"Uncordon nodes except {', '.join(kept_cordoned)}"
    return ""


UNCORDON_NODES = UncordonNodes()
