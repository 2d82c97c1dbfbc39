"""Find the Services and ingress controllers whose pods end with their nodes, since they cannot move."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

from scaler.drain import node_agents
from scaler.drain.forecast import node_data
from scaler.drain.node_agents import DaemonRole
from scaler.model.plans.pods import Fate, Leaving
from scaler.model.pods import HOSTNAME, Pod
from scaler.model.services import KubeService, is_serving, replica_labels

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from scaler.model.workload import Workload

_METRICS = re.compile(r"metrics|exporter|prometheus")
_INGRESS = re.compile(r"ingress|gateway")
_WEB_PORTS = {80, 443, 8000, 8080, 8443}


class Endpoints(NamedTuple):
    """Ready pods of a Service or of an ingress DaemonSet; ``nodes`` has the node of each, by NAMESPACE/NAME."""

    title: str
    namespace: str
    selector: Mapping[str, str]
    nodes: dict[str, str]


def of_pods(services: Sequence[KubeService], pods: Iterable[Pod]) -> list[Endpoints]:
    """Group the Ready ``pods`` by what they serve. A node's agents serve nothing that outlasts the node."""
    by_label: dict[tuple[str, tuple[str, str]], list[KubeService]] = {}
    for service in services:
        if service.selector:
            by_label.setdefault((service.metadata.namespace, min(service.selector.items())), []).append(service)
    found: dict[str, Endpoints] = {}
    for pod in filter(is_serving, pods):
        namespace = pod.metadata.namespace
        selecting: list[KubeService] = []
        for label in pod.metadata.labels.items():
            selecting += [service for service in by_label.get((namespace, label), ()) if service.selects(pod)]
        for title, selector in _served_by(pod, selecting):
            found.setdefault(title, Endpoints(title, namespace, selector, {})).nodes[pod.key] = pod.spec.node
    return [found[title] for title in sorted(found)]


def immovable(workload: Workload, leaving: Sequence[Leaving]) -> list[Pod]:
    """Return those of the ``leaving`` pods that serve, and that no other node can run, however much room it has."""
    by_key = {pod.key: pod for pod in leaving}
    found = []
    for name in dict.fromkeys(pod.node for pod in leaving if workload.by_name[pod.node].ready):
        for pod in filter(is_serving, workload.pods[name]):
            predicted = by_key[pod.key]
            ends_with_node = predicted.fate in {Fate.daemon, Fate.mirror, Fate.bare}
            if ends_with_node or (predicted.pending and _is_tied_to_node(workload, pod)):
                found.append(pod)
    return found


def _is_tied_to_node(workload: Workload, pod: Pod) -> bool:
    if pod.owner and pod.owner.uid in workload.pinned:
        return True
    keys = set(pod.spec.node_selector)
    for term in pod.spec.affinity.nodes.terms if pod.spec.affinity.nodes else ():
        keys.update(rule.key for rule in (*term.expressions, *term.fields))
    local_claims = node_data.local_claims(workload, workload.by_claim.keys() & pod.claims)
    return bool(keys & {HOSTNAME, "metadata.name"} or local_claims)


def _served_by(pod: Pod, services: Sequence[KubeService]) -> Iterator[tuple[str, Mapping[str, str]]]:
    """Yield the title and the selector of each of the pod's ``services`` that counts, and of its ingress DaemonSet."""
    namespace = pod.metadata.namespace
    daemonset = pod.owner.name if pod.owner and pod.owner.kind == "DaemonSet" else ""
    is_declared = node_agents.ROLE_ANNOTATION in pod.metadata.annotations
    if daemonset or pod.mirror:
        services = [service for service in services if is_declared or not _is_per_node(service)]
        is_external = any(service.is_external for service in services)
        if node_agents.role_of(pod, has_external_service=is_external) is not DaemonRole.workload:
            return
    for service in services:
        yield f"Service {namespace}/{service.metadata.name}", service.selector
    is_on_host = pod.spec.host_network or node_agents.host_ports(pod)
    if daemonset and is_on_host and (is_declared or _is_ingress(pod, daemonset)):
        yield f"DaemonSet {namespace}/{daemonset}", replica_labels(pod.metadata.labels)


def _is_per_node(service: KubeService) -> bool:
    """Return whether the clients of ``service`` want the pod of a certain node, as Prometheus does."""
    has_only_metrics = bool(service.ports) and all(_METRICS.search(port.name) for port in service.ports)
    if has_only_metrics or _METRICS.search(service.metadata.name):
        return True
    return service.cluster_ip == "None" or (service.internal_policy == "Local" and not service.is_external)


def _is_ingress(pod: Pod, daemonset: str) -> bool:
    ports = node_agents.host_ports(pod)
    for container in pod.spec.containers:
        ports.update(port.number for port in container.ports if port.on_host)
    return bool(ports & _WEB_PORTS or _INGRESS.search(daemonset)) and not _METRICS.search(daemonset)
