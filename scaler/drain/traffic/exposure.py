"""Find out how traffic reaches a node, and whether other nodes can take it over."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import each_node, nodes, pods
from scaler.clients.kube.services import read_services, serving_pods
from scaler.drain import node_agents
from scaler.drain.node_agents import DaemonRole
from scaler.model import traffic_signal
from scaler.model.run_state import RunState
from scaler.model.services import is_serving, replica_labels

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping

    from scaler.clients.kube import Kube
    from scaler.model.pods import Pod


class Exposure:
    """The Services of a cluster, which are read once in a run."""

    def __init__(self, kube: Kube) -> None:
        self._kube = kube
        self._serving_names: list[str] = []
        self._services = read_services(kube)
        self._has_node_ports = any(service.is_external for service in self._services)

    def role_of(self, pod: Pod) -> DaemonRole:
        """Return what the pod of a DaemonSet is to its node."""
        return node_agents.role_of(pod, has_external_service=self._has_external_service(pod))

    def services_of(self, pod: Pod) -> set[str]:
        """Return the names of the Services that select ``pod``."""
        return {service.metadata.name for service in self._services if service.selects(pod)}

    def is_entry_point(self, pod: Pod) -> bool:
        """Return whether clients outside the cluster may reach ``pod``, like an ingress controller."""
        return self._listens_on_host(pod) or self._has_external_service(pod)

    def has_remote_clients(self, pod: Pod) -> bool:
        """Return whether ``pod`` is no agent, and may get requests from outside its node."""
        if self.role_of(pod) is not DaemonRole.workload:
            return False
        shared = any(service.selects(pod) and service.internal_policy != "Local" for service in self._services)
        return shared or self.is_entry_point(pod)

    def gets_traffic(self, name: str) -> bool:
        """Return whether a load balancer has any port to which it can send traffic on the node ``name``."""
        return self._has_node_ports or any(self._listens_on_host(pod) for pod in pods.on_node(self._kube, name))

    def why_needed(self, name: str, without: Collection[str]) -> str:
        """Return why no other node can take the traffic of ``name``, if those in ``without`` take none either."""
        excluded = {name, *without}
        if not self.another_serves(excluded):
            return "it is the last node that serves"
        for pod in pods.on_node(self._kube, name):
            for labels in self._local_selectors(pod):
                if not self.is_ready_elsewhere(pod.metadata.namespace, labels, excluded):
                    return f"no other node has a Ready pod like {pod.key}"
        return ""

    def another_serves(self, excluded: Collection[str]) -> bool:
        """Return whether any other node serves; all Nodes are listed only if the one that served before does not."""
        known = [name for name in self._serving_names if name not in excluded]
        if known and any(traffic_signal.serves(node) for node in nodes(self._kube, known[-1:])):
            return True
        self._serving_names = [node.name for node in each_node(self._kube) if traffic_signal.serves(node)]
        return any(name not in excluded for name in self._serving_names)

    def is_ready_elsewhere(self, namespace: str, labels: Mapping[str, str], excluded: Collection[str]) -> bool:
        """Return whether a pod with ``labels`` serves on another node than the ``excluded`` ones."""
        serving = serving_pods(self._kube, namespace, labels, unwanted=len(excluded))
        return any(pod.spec.node not in excluded for pod in serving)

    def is_reached_through_node(self, pod: Pod) -> bool:
        """Return whether a load balancer has to choose the node of ``pod`` to reach it."""
        return any(True for _ in self._local_selectors(pod))

    def last_local_endpoints(self, node_pods: Collection[Pod]) -> Iterator[Pod]:
        """Yield a serving pod of each Service with the policy Local that has terminating pods among ``node_pods``.

        Without that pod, kube-proxy falls back to all terminating ones, also to one that has just exited.
        """
        for service in self._services:
            if service.external_policy != "Local":
                continue
            endpoints = [pod for pod in node_pods if service.selects(pod)]
            serving = [pod for pod in endpoints if is_serving(pod)]
            if serving and any(pod.metadata.deleted for pod in endpoints):
                yield serving[-1]

    def _local_selectors(self, pod: Pod) -> Iterator[Mapping[str, str]]:
        """Yield the labels of the replicas of ``pod``, for each way on which clients reach it only through its node."""
        if not is_serving(pod):
            return
        if self._listens_on_host(pod):
            yield replica_labels(pod.metadata.labels)
        for service in self._services:
            if service.external_policy == "Local" and service.selects(pod):
                yield service.selector

    def _has_external_service(self, pod: Pod) -> bool:
        return any(service.is_external and service.selects(pod) for service in self._services)

    def _listens_on_host(self, pod: Pod) -> bool:
        # On the host's network, a pod need not declare its ports.
        on_host = pod.spec.host_network or bool(node_agents.host_ports(pod))
        return on_host and not pod.finished and self.role_of(pod) is DaemonRole.workload


EXPOSURE = RunState(lambda context: Exposure(context.kube))
