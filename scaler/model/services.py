"""Services as read from the API, and the pods that serve their clients."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pydantic import AliasPath, Field

from scaler.model.pods import Pod, PodMeta
from scaler.model.state import ApiObject

if TYPE_CHECKING:
    from collections.abc import Mapping

SERVICE_LABEL = "kubernetes.io/service-name"
# The labels in which the pods of one workload differ.
_OF_ONE_POD = {
    "controller-revision-hash",
    "pod-template-generation",
    "pod-template-hash",
    "statefulset.kubernetes.io/pod-name",
    "apps.kubernetes.io/pod-index",
    # Kubernetes 1.35 and later copy these from the pod's Node.
    "topology.kubernetes.io/zone",
    "topology.kubernetes.io/region",
}


class _Port(ApiObject):
    name: str = ""


class KubeService(ApiObject):
    """A Service."""

    metadata: PodMeta
    type: str = Field(default="ClusterIP", validation_alias=AliasPath("spec", "type"))
    selector: dict[str, str] = Field(default={}, validation_alias=AliasPath("spec", "selector"))
    external_ips: tuple[str, ...] = Field(default=(), validation_alias=AliasPath("spec", "externalIPs"))
    external_policy: str = Field(default="", validation_alias=AliasPath("spec", "externalTrafficPolicy"))
    internal_policy: str = Field(default="", validation_alias=AliasPath("spec", "internalTrafficPolicy"))
    cluster_ip: str = Field(default="", validation_alias=AliasPath("spec", "clusterIP"))
    ports: tuple[_Port, ...] = Field(default=(), validation_alias=AliasPath("spec", "ports"))

    @property
    def is_external(self) -> bool:
        """Whether clients outside the cluster can reach it."""
        return self.type in {"NodePort", "LoadBalancer"} or bool(self.external_ips)

    def selects(self, pod: Pod) -> bool:
        """Return whether ``pod`` is one of its endpoints."""
        in_namespace = pod.metadata.namespace == self.metadata.namespace
        return in_namespace and bool(self.selector) and self.selector.items() <= pod.metadata.labels.items()


class _Endpoint(ApiObject):
    pod_uid: str = Field(default="", validation_alias=AliasPath("targetRef", "uid"))
    is_ready: bool = Field(default=True, validation_alias=AliasPath("conditions", "ready"))


class EndpointSlice(ApiObject):
    """Some of the endpoints of a Service."""

    service: str = Field(default="", validation_alias=AliasPath("metadata", "labels", SERVICE_LABEL))
    endpoints: tuple[_Endpoint, ...] | None = None


def is_serving(pod: Pod) -> bool:
    """Return whether ``pod`` is a ready endpoint of its Services."""
    return pod.ready and pod.metadata.deleted is None


def as_selector(labels: Mapping[str, str]) -> str:
    """Return the label selector of the objects that have ``labels``."""
    return ",".join(f"{key}={value}" for key, value in labels.items())


def replica_labels(labels: Mapping[str, str]) -> dict[str, str]:
    """Return those of a pod's ``labels`` that it shares with the other pods of its workload."""
    return {key: value for key, value in labels.items() if key not in _OF_ONE_POD}
