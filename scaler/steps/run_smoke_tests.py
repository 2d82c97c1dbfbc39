"""Run smoke tests on new nodes: pods start, logs and exec work, Services and other nodes are reachable."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.gateways.kube import nodes
from scaler.steps import smoke_test
from scaler.steps.unit_log import failing_units

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext


class JoinVerified:
    """Ensure that each node has run a pod that passed every check."""

    title = "Run smoke tests"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [smoke_test.described(settings.verify_image, settings.verify_pods)]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Start one pod on each node and some on existing nodes, workers before masters, and run all checks."""
        names = [host.name for host in hosts]
        masters = [master.name for master in context.cluster.masters]
        peers = smoke_test.peers_for(context, names, nodes(context.kube), last=masters, hosts=context.cluster.hosts())
        failures = smoke_test.failures(context, names, peers, context.cluster.settings.verify_image)
        return {
            host.name: failures[host.name] + failing_units(context, host) for host in hosts if host.name in failures
        }

    def undo(self, context: StepContext, host: Host) -> None:
        """Delete the run's namespace, if a killed run left it."""
        del host
        smoke_test.clean_up(context)


STEP = JoinVerified()
