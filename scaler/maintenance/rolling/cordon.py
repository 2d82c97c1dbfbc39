"""Cordon nodes for a reboot or an upgrade, and uncordon them afterwards; a cordon that is not this run's stays."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.clients.kube import nodes
from scaler.clients.timeouts import Exact
from scaler.control_plane.etcd.health import retry_until_done
from scaler.drain.steps.cordon import CORDON_NODES, CordonNodes
from scaler.drain.steps.evicted import EVICTED, forget_hint
from scaler.drain.steps.waiting_nodes import WAITING_NODES, WaitingNodes
from scaler.engine.host_context import failures_on
from scaler.engine.host_identity import LEAVING_ANNOTATION
from scaler.errors import StepError
from scaler.model.drain import Drain
from scaler.model.plans.step import NoUndo, Tag

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Subject
    from scaler.model.plans.step import Failures


class CordonForReboot(CordonNodes):
    """Ensure that the nodes are cordoned, and count the working pods of the controllers that have pods there."""

    name = "nodes_cordoned_for_reboot"
    phase = "Reboot"
    words = "cordon"

    def apply(self, context: Any, hosts: Sequence[Subject]) -> Failures:  # noqa: ANN401 - a StepContext
        """Cordon the nodes, except those that an operator or another change has cordoned."""
        found = {node.name: node for node in nodes(context.kube, [host.name for host in hosts])}
        ours = [
            host
            for host in hosts
            if (node := found.get(host.name))
            and (
                not node.spec.unschedulable
                or context.is_ours(node.metadata.annotations.get(LEAVING_ANNOTATION, ""), node.name)
            )
        ]
        self.wait_for_successors(context, hosts)
        context[EVICTED].record([*found])
        return super().apply(context, ours) if ours else {}

    def undo(self, context: Any, host: Subject) -> None:  # noqa: ANN401 - a StepContext
        """Uncordon the node, and let the run end without the taints of the nodes that waited for their drain."""
        context[WAITING_NODES] = WaitingNodes(context)
        super().undo(context, host)


CORDON_FOR_REBOOT = CordonForReboot()


class UncordonAfterReboot(NoUndo):
    """Ensure that the nodes take pods again, and that pods which waited for them are Ready before the next drain."""

    name = "nodes_uncordoned"
    title = "Uncordon nodes"
    phase = "Reboot"
    words = "uncordon"
    tags = (Tag.AWAITS_EVICTED_PODS,)
    description = (
        "Uncordon the node if scaler cordoned it. Wait until its workloads have as many Ready pods as before.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Uncordon all nodes, then wait for each one's workloads."""
        seconds, evicted = (context.plan.drain or Drain()).timeout, context[EVICTED]

        def wait(host: Host) -> None:
            if down := retry_until_done(
                context.clock, lambda: evicted.missing(host.name), timeout=Exact(seconds), every=1.0
            ):
                why = f"pods are not Ready {seconds} s after it was uncordoned: {down}"
                raise StepError(why, hint=forget_hint(host.name))

        for host in hosts:
            CORDON_NODES.undo(context, host)
        return failures_on(hosts, wait)


UNCORDON_AFTER_REBOOT = UncordonAfterReboot()
