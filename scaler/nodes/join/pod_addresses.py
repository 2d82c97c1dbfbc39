"""Find the pods whose addresses lie outside the pod CIDRs of their Nodes; no other node routes to such a pod."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING

from scaler.clients.kube import ForbiddenError, resources
from scaler.model.pod_addresses import AddressedPod
from scaler.model.rejoin import is_stray

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.clients.kube import Kube
    from scaler.model.inventory import Settings
    from scaler.model.state import Node

# Limits the cost of status in a large cluster.
MAX_PODS = 3000


def read(kube: Kube, node: str = "") -> list[AddressedPod]:
    """Return up to MAX_PODS unfinished pods of ``node``, or of all nodes; none without the right to list pods."""
    # A pod is Pending, and has its address, while its init containers run.
    fields = "status.phase!=Succeeded,status.phase!=Failed"
    if node:
        fields += f",spec.nodeName={node}"
    try:
        return list(islice(kube.scan(resources.PODS, AddressedPod, fields=fields), MAX_PODS))
    except ForbiddenError:
        return []


def find_strays(pods: Iterable[AddressedPod], nodes: Iterable[Node], settings: Settings) -> dict[str, dict[str, str]]:
    """Return, by node, the address of each pod that lies outside the Node's pod CIDRs."""
    cidrs = {node.name: node.spec.pod_cidrs for node in nodes}
    strays: dict[str, dict[str, str]] = {}
    for pod in pods:
        if pod.host_network:
            continue
        node_cidrs = cidrs.get(pod.node, ())
        for address in pod.addresses:
            if is_stray(address.ip, node_cidrs, settings.pod_networks):
                strays_of_node = strays.setdefault(pod.node, {})
                strays_of_node.setdefault(pod.key, address.ip)
    return strays
