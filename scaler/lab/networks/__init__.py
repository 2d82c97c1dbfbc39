"""The pod networks that a lab can have: scaler's own, and common ones from the manifests of their projects."""

from __future__ import annotations

from enum import StrEnum


class LabNetwork(StrEnum):
    """The values of ``scaler lab up --network``."""

    routed = "routed"
    calico_vxlan = "calico-vxlan"
    calico_bgp = "calico-bgp"
    calico_ipip = "calico-ipip"
    calico_reflectors = "calico-reflectors"
    calico_policy = "calico-policy"
    cilium = "cilium"
    flannel = "flannel"
    flannel_host_gw = "flannel-host-gw"

    @property
    def component(self) -> str:
        """Return the component of the store with the network's images, or an empty string for scaler's own network."""
        return "" if self is LabNetwork.routed else self.value.partition("-")[0]

    @property
    def file(self) -> str:
        """Return the name of the network's manifest in the inventory's directory."""
        return f"{self.value}.yaml"

    @property
    def reflectors(self) -> tuple[str, ...]:
        """Return the hosts that become route reflectors."""
        return ("m1", "n1") if self is LabNetwork.calico_reflectors else ()

    def variables(self) -> dict[str, str]:
        """Return the inventory variables of a cluster with this network."""
        if self is LabNetwork.routed:
            return {}
        # Calico can enforce its policies on top of any other network.
        cni = "routed" if self is LabNetwork.calico_policy else self.component
        return {"cni": cni, "network_manifests": f"[{self.file}]"}
