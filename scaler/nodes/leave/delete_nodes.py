"""Delete the Nodes, their pending certificate requests, and the CNI's objects for them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.kube import csrs, nodes, pods, resources
from scaler.clients.timeouts import limit_text
from scaler.drain.forecast.fates import describe_finalizers
from scaler.engine.host_context import hosts_except
from scaler.engine.host_identity import is_same, not_planned
from scaler.errors import StepError
from scaler.model.plans.step import Right, Step, Tag
from scaler.network import cni
from scaler.nodes.join.steps import kept_marks
from scaler.nodes.leave.keep_out import SYSTEM_UUIDS, deny, keep_out

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures

# If a deletion gets no response, scaler has to wait until the API answers again to see whether it was executed.
API_SECONDS = 60.0


class DeleteNodes(Step):
    """Ensure that the API has no Nodes, pending certificate requests or CNI objects of the hosts."""

    name = "nodes_deleted"
    title = "Delete nodes"
    phase = "Remove"
    words = "delete the Node"
    tags = (Tag.ENDS_MEMBERSHIP, Tag.NEEDS_DRAIN)
    rights = (Right.DENY_REMOVED_NODES,)
    commits = "its node is deleted; the removal can only be finished"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        kinds = ", ".join(
            (
                "the Node",
                "its pod objects",
                "its pending certificate requests",
                *map(str, cni.driver_for(settings.cni).node_kinds),
            )
        )
        kept = [f"Keep for the return of {name}: {', '.join(marks.words)}." for name, marks in plan.marks.items()]
        return [
            *kept,
            f"Delete {kinds}.",
            "Deny its kubelet a new Node and a new certificate, as far as the cluster can.",
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Delete exactly the Nodes in the plan; a Node that does not exist any more is not an error."""
        failures: Failures = {}
        left = wait_while(
            context.clock, lambda: _delete_nodes(context, hosts, failures), timeout=API_SECONDS, every=0.2
        )
        return {
            name: f"its node could not be deleted in {limit_text(API_SECONDS)}: {why}" for name, why in left.items()
        } | failures

    def undo(self, context: StepContext, host: Host) -> None:
        """Forget the Node's labels if it exists; raises ScalerError if it is deleted, or the API is down."""
        if not any(node.metadata.deleted is None for node in nodes(context.kube, [host.name])):
            raise StepError(f"node {host.name} is deleted; the removal can only be finished")
        kept_marks.forget(context.kube, context.plan.marks, [host])


def _delete_nodes(context: StepContext, hosts: Sequence[Host], failures: Failures) -> Failures:
    """Delete the Nodes, or once none is left, their objects; return why each host has to wait.

    A Node that is not the one in the plan is added to ``failures``.
    """
    names = [host.name for host in hosts]
    found = nodes(context.kube, names)
    failures |= {node.name: not_planned(node) for node in found if not is_same(context.plan, node)}
    ours = [node.name for node in found if node.name not in failures]
    if not ours:
        if deleted := hosts_except(hosts, failures):
            # The removal of a lost host stays unfinished until its certificate is denied.
            delete_related(context, deleted, deny if context.plan.dead else keep_out)
        return {}
    context[SYSTEM_UUIDS].update({node.name: node.status.info.system_uuid for node in found})
    kept_marks.keep(context.kube, context.plan.marks, [host for host in hosts if host.name in ours])
    context.kube.delete(resources.NODES, ours)
    finalizers = {node.name: describe_finalizers(node) for node in found}
    others = "; ".join(filter(None, finalizers.values())) or "the API still has it"
    return {name: finalizers.get(name) or others for name in names}


def delete_related(
    context: StepContext, hosts: Sequence[Host], block: Callable[[StepContext, Sequence[Host]], None] = keep_out
) -> None:
    """Deny the kubelets of deleted Nodes a return, and delete their pods, certificate requests and CNI objects."""
    names = [host.name for host in hosts]
    for name in names:
        pods.delete_orphans(context.kube, name, may_still_run=name not in context.plan.dead)
    block(context, hosts)
    users = {f"system:node:{name}" for name in names}
    requests = [csr.metadata.name for csr in csrs(context.kube) if csr.pending and csr.spec.username in users]
    context.kube.delete(resources.CSRS, requests)
    for kind in cni.driver_for(context.cluster.settings.cni).node_kinds:
        context.kube.delete(kind, names)


DELETE_NODES = DeleteNodes()
