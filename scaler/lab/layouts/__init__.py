"""Clusters of the lab that are set up as other installers do it: a data file for each layout, and one builder."""

from enum import StrEnum
from typing import NamedTuple

from scaler.lab.networks import LabNetwork


class LabLayout(StrEnum):
    """An installer whose layout a lab can have; each has its data file in this package."""

    kubeasz = "kubeasz"
    opt_kubernetes = "opt-kubernetes"
    cby = "cby"
    hard_way = "hard-way"
    kubeadm = "kubeadm"
    hard_way_2025 = "hard-way-2025"
    githubixx = "githubixx"


class LabProxyMode(StrEnum):
    """The modes of kube-proxy."""

    iptables = "iptables"
    ipvs = "ipvs"
    nftables = "nftables"


class LabRuntime(StrEnum):
    """The kubelet's container runtime; each has its data file in this package."""

    containerd = "containerd"
    docker = "docker"


class LabChoices(NamedTuple):
    """What the user of an installer chooses. The network ``routed`` is a bridge with static routes."""

    network: LabNetwork = LabNetwork.routed
    proxy_mode: LabProxyMode = LabProxyMode.iptables
    runtime: LabRuntime = LabRuntime.containerd
    dns_cache: bool = False

    @property
    def parts(self) -> list[str]:
        """Return the data files that are added to the installer's own."""
        optional = {"bridge": self.network is LabNetwork.routed, "dns-cache": self.dns_cache}
        return ["common", self.runtime.value, *(name for name, chosen in optional.items() if chosen)]


DEFAULTS = LabChoices()
