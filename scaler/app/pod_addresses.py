"""Find the pods whose addresses lie outside the pod CIDRs of their Nodes; no other node routes to such a pod."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING

from pydantic import AliasPath, Field

from scaler.gateways.kube import ForbiddenError, resources
from scaler.install.reference import stored
from scaler.model.rejoin import is_stray
from scaler.model.state import ApiObject

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.gateways.kube import Kube
    from scaler.model.inventory import Settings
    from scaler.model.network import Network
    from scaler.model.state import Node

# Limits the cost of status in a large cluster.
_MAX_PODS = 3000


class _PodIp(ApiObject):
    ip: str


class AddressedPod(ApiObject):
    """A pod with its node and its addresses."""

    namespace: str = Field(default="", validation_alias=AliasPath("metadata", "namespace"))
    name: str = Field(validation_alias=AliasPath("metadata", "name"))
    node: str = Field(default="", validation_alias=AliasPath("spec", "nodeName"))
    host_network: bool = Field(default=False, validation_alias=AliasPath("spec", "hostNetwork"))
    addresses: tuple[_PodIp, ...] = Field(default=(), validation_alias=AliasPath("status", "podIPs"))


def are_from_node_cidrs(settings: Settings, network: Network) -> bool:
    """Return whether pods are known to get addresses of their Node's CIDR; without a driver, the model shows that."""
    if settings.cni != "none":
        return network.uses_node_cidrs
    return settings.worker_model is not None and stored.read(settings.worker_model).uses("pod_cidr")


def read(kube: Kube, node: str = "") -> list[AddressedPod]:
    """Return the running pods of ``node``, or the first ones of the cluster; none for a job that may not list pods."""
    fields = "status.phase=Running" + (f",spec.nodeName={node}" if node else "")
    try:
        return list(islice(kube.scan(resources.PODS, AddressedPod, fields=fields), _MAX_PODS))
    except ForbiddenError:
        return []


def find_strays(pods: Iterable[AddressedPod], nodes: Iterable[Node], settings: Settings) -> dict[str, dict[str, str]]:
    """Return, by node, the address of each pod that lies outside the Node's pod CIDRs."""
    cidrs = {node.name: node.spec.pod_cidrs for node in nodes}
    found: dict[str, dict[str, str]] = {}
    for pod in pods:
        for address in () if pod.host_network else pod.addresses:
            if is_stray(address.ip, cidrs.get(pod.node, ()), settings.pod_networks):
                found.setdefault(pod.node, {}).setdefault(f"{pod.namespace}/{pod.name}", address.ip)
    return found
