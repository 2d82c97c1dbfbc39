"""Let the kubelet and the CNI's agent of a repaired node read their new Node, which they do only at their start."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import nodes
from scaler.engine.host_context import failures_on
from scaler.errors import ScalerError, StepError
from scaler.maintenance.restore.steps.nodes import REPAIRED, leave_cordoned
from scaler.maintenance.restore.steps.observe import READ_HOSTS
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo, Tag
from scaler.nodes.rejoin.pods import DELETE_DAEMON_PODS, RESET_POD_NETWORK
from scaler.nodes.running_pods import NOT_CHECKED, KubeletRestarts
from scaler.session.units import control as units

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures


class ReconnectNodes(NoUndo):
    """Ensure that the repaired nodes work with their new Nodes."""

    name = "nodes_reconnected"
    title = "Reconnect the repaired nodes"
    phase = "Reconfigure"
    words = "reconnect repaired nodes"
    tags = (Tag.ACTS_ELSEWHERE,)
    description = ("On each repaired node, restart the kubelet and the CNI's pod. Other pods keep running.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Change the nodes in parallel; one that fails stays cordoned."""
        del hosts
        if not context[REPAIRED]:
            context.step_result = "No node to reconnect"
        else:
            _warn_of_rejected_pods(context)
        context.changed_hosts.update(context[REPAIRED].keys())
        for action in (_restart_kubelets, DELETE_DAEMON_PODS.apply, RESET_POD_NETWORK.apply):
            leave_cordoned(context, action(context, list(context[REPAIRED].values())))
        return {}


def _warn_of_rejected_pods(context: StepContext) -> None:
    """Name the pods that do not survive; a node does not work with its new Node without the restart."""
    try:
        restarts = KubeletRestarts(context.kube, nodes(context.kube, context[REPAIRED].keys()))
    except ScalerError as e:
        context.warn(Finding.note("kubelet-restart-unchecked", f"{NOT_CHECKED}: {e.message}"))
        return
    for name in restarts.rejected:
        fix = f"check that they run again: scaler kubectl -- get pods -A --field-selector spec.nodeName={name}"
        context.warn(Finding.action("kubelet-rejects-pods", restarts.message(name), fix=fix, subject=name))


def _restart_kubelets(context: StepContext, hosts: Sequence[Host]) -> Failures:
    """Restart the kubelets that run; someone may have stopped the others on purpose."""

    def restart(host: Host) -> None:
        unit = context[READ_HOSTS][host.name].kubelet_unit
        if unit and (error := units.restart(context, host, "kubelet", unit)):
            raise StepError(f"{unit} did not restart: {error}")

    return failures_on(hosts, restart)


RECONNECT_NODES = ReconnectNodes()
