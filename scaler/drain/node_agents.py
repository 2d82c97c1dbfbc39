"""Tell the DaemonSets that a node needs for its other pods from those that only run there."""

from __future__ import annotations

from enum import IntEnum
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from scaler.model.pods import Pod

# On a pod: the name of its role, in place of the one that its spec suggests.
ROLE_ANNOTATION = "scaler.dev/daemon-role"
_WEB_PORTS = {80, 443}
_NETWORK_CAPABILITIES = {"NET_ADMIN", "NET_RAW"}


class DaemonRole(IntEnum):
    """What a pod is to its node, in the order in which the pods end. An ``agent`` provides storage or devices."""

    workload = 0
    agent = 1
    network = 2


def role_of(pod: Pod, *, has_external_service: bool) -> DaemonRole:
    """Return the role of ``pod``, by its annotation or else by its access to the host."""
    named = pod.metadata.annotations.get(ROLE_ANNOTATION, "").strip().lower()
    if named in DaemonRole.__members__:
        return DaemonRole[named]
    if _mounts(pod, "/cni") or _mounts(pod, "/run/ztunnel"):
        return DaemonRole.network
    if _mounts(pod, "/kubelet/plugins"):
        return DaemonRole.agent
    # An ingress controller often has the privileges and the priority of an agent.
    if has_external_service or host_ports(pod) & _WEB_PORTS:
        return DaemonRole.workload
    if _manages_network(pod):
        return DaemonRole.network
    return DaemonRole.agent if _supports_pods(pod) else DaemonRole.workload


def host_ports(pod: Pod) -> set[int]:
    """Return the ports of the host that ``pod`` declares."""
    numbers: set[int] = set()
    for container in pod.spec.containers:
        numbers.update(port.number if pod.spec.host_network else port.on_host for port in container.ports)
    return numbers - {0}


def _mounts(pod: Pod, part_of_path: str) -> bool:
    return any(part_of_path in volume.host_path.get("path", "") for volume in pod.spec.volumes if volume.host_path)


def _manages_network(pod: Pod) -> bool:
    if not pod.spec.host_network:
        return False
    for container in pod.spec.containers:
        if container.privileged or _NETWORK_CAPABILITIES.intersection(container.capabilities):
            return True
    return pod.metadata.namespace == "kube-system" or is_critical(pod)


def _supports_pods(pod: Pod) -> bool:
    for container in pod.spec.containers:
        if any(mount.propagation == "Bidirectional" for mount in container.mounts):
            return True
    return is_critical(pod) and not host_ports(pod)


def is_critical(pod: Pod) -> bool:
    """Return whether ``pod`` has the priority class of what a node cannot do without."""
    return pod.spec.priority_class == "system-node-critical"
