"""Verify a renewal: a pod starts, and gives its logs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine.host_context import hosts_except
from scaler.model.plans.step import NoUndo
from scaler.nodes.join.steps.one_pod import start_pod
from scaler.smoke_tests.namespace import describe_namespace

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures


class VerifyRenewal(NoUndo):
    """Ensure that the API servers reach a renewed kubelet, and that a pod starts there and gives its logs."""

    name = "renewal_verified"
    title = "Start a pod and read its logs"
    phase = "Renew"
    words = "Verify: start a pod, read its logs"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [
            "Approve the kubelets' waiting requests for serving certificates, if they are exactly their own.",
            f"Start a pod of {settings.verify_image} on one node {describe_namespace(settings.verify_pods)}.",
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Wait for a node whose kubelet answers, and run the pod there."""
        renewed = [host.name for host in hosts_except(context.plan.hosts, context.postponed)]
        advice = " (if the network plugin has an expired copy of a certificate, restart its pods)"
        failure = start_pod(context, renewed, "the renewal").failure
        return {hosts[0].name: failure + advice} if failure else {}


VERIFY_RENEWAL = VerifyRenewal()
