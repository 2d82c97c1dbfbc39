"""Delete the Nodes, their pending certificate requests, and the CNI's objects for them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.drivers import cni
from scaler.errors import StepError, UnreachableError
from scaler.gateways.clock import wait_until
from scaler.gateways.kube import csrs, nodes, pods
from scaler.plan.drain.fates import describe_finalizers
from scaler.steps.host_identity import another, is_same
from scaler.steps.workers import kept_marks

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

# If a deletion gets no response, scaler has to wait until the API answers again to see whether it was executed.
API_SECONDS = 60.0


class NodesDeleted:
    """Ensure that the API has no Nodes, pending certificate requests or CNI objects of the hosts."""

    title = "Delete nodes"
    commits = "its node is deleted; the removal can only be finished"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        kinds = ", ".join(("the Node", "its pending certificate requests", *cni.of(settings.cni).node_kinds))
        kept = [f"keep for the return of {name}: {', '.join(marks.words)}" for name, marks in plan.marks.items()]
        return [*kept, f"delete {kinds}"]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Delete exactly the Nodes in the plan; a Node that does not exist any more is not an error."""
        names = [host.name for host in hosts]
        failures: Failures = {}
        held: dict[str, str] = {}

        def deleted() -> bool:
            try:
                found = nodes(context.kube, names)
                items.clear()
                held.update({node.name: describe_finalizers(node) for node in found})
                failures.update({node.name: another(node) for node in found if not is_same(context.plan, node)})
                ours = [node.name for node in found if node.name not in failures]
                if ours:
                    kept_marks.keep(context.kube, context.plan.marks, [host for host in hosts if host.name in ours])
                    context.kube.delete("nodes", ours)
                    return False
                self._delete_related(context, [name for name in names if name not in failures])
            except UnreachableError as e:
                items[:] = [e]
                return False
            return True

        items: list[UnreachableError] = []
        if not wait_until(context.clock, deleted, timeout=API_SECONDS, every=0.2):
            why = f"its node could not be deleted in {API_SECONDS:g} s: "
            others = "; ".join(filter(None, held.values())) or "the API still has it"
            return {name: why + (items[0].message if items else held.get(name) or others) for name in names} | failures
        return failures

    def undo(self, context: StepContext, host: Host) -> None:
        """Forget the Node's labels if it exists; raises ScalerError if it is deleted, or the API is down."""
        if not any(node.metadata.deleted is None for node in nodes(context.kube, [host.name])):
            raise StepError(f"node {host.name} is deleted; the removal can only be finished")
        kept_marks.forget(context.kube, context.plan.marks, [host])

    def _delete_related(self, context: StepContext, names: Sequence[str]) -> None:
        users = {f"system:node:{name}" for name in names}
        theirs = [csr.metadata.name for csr in csrs(context.kube) if csr.pending and csr.spec.username in users]
        context.kube.delete("certificatesigningrequests.v1.certificates.k8s.io", theirs)
        for kind in cni.of(context.cluster.settings.cni).node_kinds:
            context.kube.delete(kind, names)
        # A ReplicaSet's pod that came to the cordoned node is replaced now, not when Kubernetes collects it.
        for name in names if any(pod.tolerates_cordon for pod in context.plan.pods) else ():
            left = pods.on_node(context.kube, name)
            pods.end_at_once(context.kube, [pod for pod in left if pod.owner and pod.owner.kind == "ReplicaSet"])


DELETE_NODES = NodesDeleted()
