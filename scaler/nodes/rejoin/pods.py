"""Bring the pods that a host runs already in line with its Node."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.kube import nodes, pods, resources
from scaler.clients.ssh import host_script
from scaler.clients.timeouts import limit_text
from scaler.engine.host_context import failures_on
from scaler.errors import StepError
from scaler.model.base import Value
from scaler.model.node_marks import marks_of
from scaler.model.plans.step import NoUndo
from scaler.model.scheduling import tolerates
from scaler.network import cni

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures
    from scaler.model.pods import Pod
    from scaler.model.state import Node

_DELETE_SECONDS = 90.0
# The agent of a CNI installs its configuration there.
_CNI_DIRECTORY = "/etc/cni/net.d"


class DeleteDaemonPods(NoUndo):
    """Ensure that the CNI's agent has read the Node, which it does at its start, and that a master's taints hold."""

    name = "daemon_pods_deleted"
    title = "Delete outdated pods of DaemonSets"
    phase = "Join the node"
    words = "delete outdated pods of DaemonSets"
    description = (
        "Restart the CNI's pod on the node, if it has one.",
        "On a master, delete the pods of DaemonSets that do not tolerate its taints.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Delete the pods, and wait until the CNI's old agents have ended."""
        return failures_on(hosts, lambda host: _delete_outdated(context, host))


def _delete_outdated(context: StepContext, host: Host) -> None:
    """Delete the CNI's pod on ``host``, and on a master the pods of DaemonSets that do not tolerate its taints."""
    taints = marks_of(_read_node(context, host)).taints if context.is_master(host) else ()
    agent_uids = set()
    for pod in pods.on_node(context.kube, host.name):
        if not (pod.owner and pod.owner.kind == "DaemonSet"):
            continue
        is_agent = _is_cni_agent(pod)
        if is_agent:
            agent_uids.add(pod.metadata.uid)
        if is_agent or not all(tolerates(pod, taint) for taint in taints):
            context.kube.delete(resources.PODS, [pod.metadata.name], namespace=pod.metadata.namespace)
    if agent_uids:
        _wait_until_deleted(context, host, agent_uids)


def _wait_until_deleted(context: StepContext, host: Host, uids: set[str]) -> None:
    """Wait until ``host`` has no pod with one of ``uids``; raises StepError after the timeout."""

    def remaining_pods() -> list[str]:
        return [pod.key for pod in pods.on_node(context.kube, host.name) if pod.metadata.uid in uids]

    stuck_pods = wait_while(context.clock, remaining_pods, timeout=_DELETE_SECONDS, every=0.5)
    if stuck_pods:
        raise StepError(
            f"{', '.join(stuck_pods)} did not terminate in {limit_text(_DELETE_SECONDS)}",
            hint=f"run on {host.name}: journalctl -u kubelet -n 50",
        )


def _is_cni_agent(pod: Pod) -> bool:
    """Return whether ``pod`` mounts the host's directory for the CNI's configuration."""
    paths = [volume.host_path.get("path", "") for volume in pod.spec.volumes if volume.host_path]
    return any(path.startswith(_CNI_DIRECTORY) for path in paths)


class _Reset(Value):
    restarted: int


class ResetPodNetwork(NoUndo):
    """Ensure that no bridge and no pod of the host has a pod address outside the Node's pod CIDRs."""

    name = "pod_network_reset"
    title = "Reset the pod network"
    phase = "Join the node"
    words = "clear old pod addresses"
    description = (
        "Delete a bridge with another pod CIDR than the Node's, and restart its pods; their volumes stay.",
        "Add the route to the host's own pods if it is missing.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Reset all hosts in parallel."""
        # If the CNI need not use the Node's CIDR, only the hosts that the plan has inspected as rejoining are reset.
        if not cni.driver_for(context.cluster.settings.cni).needs_pod_cidr:
            hosts = [host for host in hosts if host.name in context.plan.rejoins]

        def reset(host: Host) -> None:
            cidrs = _read_node(context, host).spec.pod_cidrs
            request = {"node_cidrs": cidrs, "pod_networks": context.cluster.settings.pod_networks}
            failed = "its pod network cannot be reset"
            done = host_script.change(
                context.ssh, host, "node.rejoin.reset_pod_network", request, _Reset, failed=failed
            )
            if done.restarted:
                context.say(f"{host.name}: pods that restart in {', '.join(cidrs)}: {done.restarted}")

        return failures_on(hosts, reset)


def _read_node(context: StepContext, host: Host) -> Node:
    """Return the Node of ``host``; raises StepError if it was deleted."""
    matching_nodes = nodes(context.kube, [host.name])
    if not matching_nodes:
        raise StepError(f"the Node {host.name} was deleted during the run", hint="run the same command again")
    return matching_nodes[0]


DELETE_DAEMON_PODS = DeleteDaemonPods()
RESET_POD_NETWORK = ResetPodNetwork()
