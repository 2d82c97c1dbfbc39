"""Choose the new nodes that wait for their smoke tests with a startup taint in place of a cordon.

The Cluster Autoscaler counts a cordoned Node as started, and orders another machine for the pods that still wait.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import resources
from scaler.install.installer import node_installer
from scaler.model.pods import Pod
from scaler.model.scheduling import tolerates
from scaler.model.state import STARTUP_TAINT, Taint

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.clients.kube import JsonObject, Kube
    from scaler.model.plans.plan import Plan

TAINT = Taint(key=STARTUP_TAINT, effect="NoSchedule")


def candidates(plan: Plan) -> set[str]:
    """Return the names of the nodes that may get the startup taint: the new workers that belong to a pool.

    The taint shows the Cluster Autoscaler that a node is still starting. The autoscaler manages only pools.
    """
    if plan.adds_to != "workers":
        return set()
    pool_workers = {host.name for host in plan.joining if host.pool}
    if not pool_workers:
        return set()
    # In an adopted cluster, new nodes are modelled on an existing node. If that node is cordoned, they stay cordoned.
    new_nodes_stay_cordoned = bool(node_installer(plan).cordoned_like)
    if new_nodes_stay_cordoned:
        return set()
    return pool_workers


def choose_nodes(kube: Kube, plan: Plan, say: Callable[[str], None] = lambda _: None) -> set[str]:
    """Return the names of the nodes that get the startup taint.

    All candidates get it, unless it may keep the network's pods off the nodes; then no node gets it.
    """
    names = candidates(plan)
    if not names:
        return set()
    if reasons := _reasons_against_taint(kube):
        # Every DaemonSet tolerates a cordon.
        say(f"new nodes get a cordon in place of the taint {STARTUP_TAINT}: {'; '.join(reasons)}")
        return set()
    return names


def _reasons_against_taint(kube: Kube) -> list[str]:
    """Return a message for each DaemonSet of the network that does not tolerate the startup taint."""
    reasons = []
    for daemonset in kube.get(resources.DAEMON_SETS):
        if _is_network_daemonset_without_toleration(daemonset):
            metadata = daemonset["metadata"]
            reasons.append(f"DaemonSet {metadata['namespace']}/{metadata['name']} does not tolerate it")
    return reasons


def _is_network_daemonset_without_toleration(daemonset: JsonObject) -> bool:
    """Return whether the DaemonSet may be part of the network, like a CNI or kube-proxy, and lacks the toleration."""
    spec = daemonset["spec"]["template"]["spec"]
    pod = Pod.model_validate({"metadata": daemonset["metadata"], "spec": spec})
    mounts_cni = any("/cni" in volume.host_path["path"] for volume in pod.spec.volumes if volume.host_path)
    is_network = spec.get("hostNetwork", False) and (mounts_cni or pod.metadata.namespace == "kube-system")
    return bool(is_network) and not tolerates(pod, TAINT)
