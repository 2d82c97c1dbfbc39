"""Uncordon the nodes that passed the smoke tests, and remove the run's annotation."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.plan.recipes.add_node import RUN_ANNOTATION
from scaler.steps import kept_marks
from scaler.steps.base import Irreversible

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext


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


STEP = NodesOpened()
