"""Choose the new nodes that wait for their smoke tests with a startup taint in place of a cordon.

The Cluster Autoscaler counts a cordoned Node as started, and orders another machine for the pods that still wait.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.gateways.kube import ForbiddenError, resources
from scaler.install.installer import node_installer
from scaler.model.pods import Pod
from scaler.model.state import STARTUP_TAINT, Taint
from scaler.plan.drain.scheduling import tolerates

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.gateways.kube import JsonObject, Kube
    from scaler.plan.plan import Plan

TAINT = Taint(key=STARTUP_TAINT, effect="NoSchedule")


def candidates(plan: Plan) -> set[str]:
    """Return the new workers of pools; the autoscaler manages no other nodes."""
    names = {host.name for host in plan.joining if host.pool and plan.adds_to == "workers"}
    return names if names and not node_installer(plan).cordoned_like else set()


def choose_nodes(kube: Kube, plan: Plan, say: Callable[[str], None] = lambda _: None) -> set[str]:
    """Return the candidates, unless the taint may keep their network off: every DaemonSet tolerates a cordon."""
    names = candidates(plan)
    try:
        found = filter(_is_kept_off, kube.get(resources.DAEMON_SETS) if names else ())
        reasons = ["DaemonSet {namespace}/{name} does not tolerate it".format_map(each["metadata"]) for each in found]
    except ForbiddenError as e:
        reasons = [e.message]
    if reasons:
        say(f"new nodes get a cordon in place of the taint {STARTUP_TAINT}: {'; '.join(reasons)}")
    return set() if reasons else names


def _is_kept_off(daemonset: JsonObject) -> bool:
    """Return whether the DaemonSet may be part of the network, like a CNI or kube-proxy, and lacks the toleration."""
    spec = daemonset["spec"]["template"]["spec"]
    pod = Pod.model_validate({"metadata": daemonset["metadata"], "spec": spec})
    has_cni = any("/cni" in each.host_path["path"] for each in pod.spec.volumes if each.host_path)
    is_network = spec.get("hostNetwork", False) and (has_cni or pod.metadata.namespace == "kube-system")
    return bool(is_network) and not tolerates(pod, TAINT)
