"""Decide whether the pod CIDRs of a cluster's Nodes matter."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.install.reference import stored

if TYPE_CHECKING:
    from scaler.model.inventory import Settings
    from scaler.model.network import Network


def are_from_node_cidrs(settings: Settings, network: Network) -> bool:
    """Return whether pods are known to get addresses of their Node's CIDR; without a driver, the model shows that."""
    if settings.cni != "none":
        return network.uses_node_cidrs
    return settings.worker_model is not None and stored.read(settings.worker_model).uses("pod_cidr")
