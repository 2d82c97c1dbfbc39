"""Uncordon the new nodes that have passed their smoke tests."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.drain.steps import one_node
from scaler.drain.traffic import daemon_pods
from scaler.errors import ScalerError
from scaler.install.installer import node_installer
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo
from scaler.model.rejoin import BEFORE_ANNOTATION, RUN_ANNOTATION
from scaler.nodes.join.steps import kept_marks
from scaler.nodes.join.steps.flush import flush_nodes
from scaler.smoke_tests import startup_taint

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures


class UncordonNodes(NoUndo):
    """Ensure that the nodes are schedulable."""

    name = "nodes_opened"
    title = "Uncordon nodes"
    phase = "Join the node"
    words = "uncordon"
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
