"""Find out whether the cluster's DNS survives the loss of a node."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.kube import resources
from scaler.model.pods import Pod
from scaler.model.scheduling import PodRules
from scaler.model.status import DnsOnOneNode
from scaler.model.workload import Workload
from scaler.smoke_tests.dns import is_service

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from scaler.clients.kube import JsonObject, Kube
    from scaler.model.state import Node

NAMESPACE = "kube-system"
KUBECTL = f"scaler kubectl -- -n {NAMESPACE}"


class DnsPod(NamedTuple):
    """A Ready pod behind the DNS Service."""

    name: str
    uid: str
    node: str


class DnsPlacement(NamedTuple):
    """The Deployment behind the DNS Service, and its Ready pods."""

    deployment: str
    replicas: int
    template: Pod
    pods: list[DnsPod]

    @property
    def nodes(self) -> set[str]:
        """The nodes on which DNS answers."""
        return {pod.node for pod in self.pods}

    @property
    def all_ready(self) -> bool:
        """Whether no replica is missing."""
        return len(self.pods) >= self.replicas

    def free_nodes(self, nodes: Iterable[Node]) -> list[str]:
        """Return those of ``nodes`` that have no DNS pod, and would accept one."""
        rules, taken = PodRules(Workload((), {}), self.template, ()), self.nodes
        return [node.name for node in nodes if node.name not in taken and not rules.rejection(node)]

    def on_one_node(self, nodes: Iterable[Node]) -> DnsOnOneNode | None:
        """Return the problem if all replicas run on one node, although another of ``nodes`` would accept one."""
        if len(self.nodes) != 1 or not self.all_ready or not self.free_nodes(nodes):
            return None
        first, *others = self.pods
        # Not "rollout restart": the new pods avoid the old ones, and so they may all land on one other node.
        command = f"delete pod {first.name}" if others else f"scale deployment {self.deployment} --replicas=2"
        return DnsOnOneNode(node=first.node, next=f"{KUBECTL} {command}")


def read(kube: Kube) -> DnsPlacement | None:
    """Return where DNS runs; None if it is no Deployment in kube-system."""
    return find(kube.get((resources.SERVICES, resources.ENDPOINTS, resources.DEPLOYMENTS), namespace=NAMESPACE))


def find(system: Sequence[JsonObject]) -> DnsPlacement | None:
    """Return where DNS runs, from the Services, Endpoints and Deployments of kube-system."""

    def of_kind(kind: str) -> dict[str, JsonObject]:
        return {each["metadata"]["name"]: each for each in system if each["kind"] == kind}

    for service in filter(is_service, of_kind("Service").values()):
        selector = service["spec"].get("selector")
        if not selector:
            continue
        endpoints = of_kind("Endpoints").get(service["metadata"]["name"], {})
        for name, deployment in of_kind("Deployment").items():
            template, replicas = deployment["spec"]["template"], deployment["spec"].get("replicas", 1)
            if replicas and selector.items() <= template["metadata"].get("labels", {}).items():
                pod = Pod.model_validate({"metadata": deployment["metadata"], "spec": template["spec"]})
                return DnsPlacement(name, replicas, pod, sorted(set(_ready_pods(endpoints))))
    return None


def _ready_pods(endpoints: JsonObject) -> Iterator[DnsPod]:
    for subset in endpoints.get("subsets") or ():
        for address in subset.get("addresses") or ():
            if pod := address.get("targetRef"):
                yield DnsPod(pod["name"], pod.get("uid", ""), address.get("nodeName", ""))
