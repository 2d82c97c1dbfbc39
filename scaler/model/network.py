"""The pod network of a cluster and its requirements for a host that joins, the same for all CNI drivers."""

from __future__ import annotations

import ipaddress
import re
from typing import TYPE_CHECKING, Any, Literal

from pydantic import Field

from scaler.model.base import Value
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

# Kernel modules, each with the kernel's configuration option that builds it. A kernel that has it built in needs no
# module of that name.
MODULES = {
    "br_netfilter": "BRIDGE_NETFILTER",
    "ip_set": "IP_SET",
    "ip_vs": "IP_VS",
    "ipip": "NET_IPIP",
    "nf_conntrack": "NF_CONNTRACK",
    "nf_tables": "NF_TABLES",
    "overlay": "OVERLAY_FS",
    "vxlan": "VXLAN",
    "geneve": "GENEVE",
    "wireguard": "WIREGUARD",
    **{f"ip_vs_{name}": f"IP_VS_{name.upper()}" for name in ("rr", "wrr", "lc", "wlc", "lblc", "lblcr", "sh", "dh")},
    **{f"ip_vs_{name}": f"IP_VS_{name.upper()}" for name in ("sed", "nq", "mh", "fo", "ovf")},
}
# The driver of each network that a DaemonSet installs, with patterns for the DaemonSet's name and for its image.
_DAEMONSETS = {
    "calico": ("calico-node(-.+)?", "calico[/_-]node"),
    # cilium-envoy and cilium-node-init are not the agent.
    "cilium": ("cilium(-amd64|-arm64)?", "cilium"),
    "flannel": ("kube-flannel(-.+)?", "flannel"),
}
UNITS = ("bird.service",)
PROGRAMS = ("bird", "birdc", "conntrack", "ipset", "iptables", "nft")
REFLECTOR_LABEL = "node-restriction.kubernetes.io/route-reflector"
"""Marks a Node as a BGP route reflector of BIRD. A kubelet cannot set a label with this prefix on its own Node."""

IPV4_HEADER = 20
VXLAN_HEADERS = 50
WIREGUARD_HEADERS = 60


class Needs(Value):
    """The requirements for a host: kernel modules, programs and TCP ports, each with its purpose; a minimum kernel.

    Each of the ``conflicting_units`` has the reason why it must not run on the host.
    """

    modules: dict[str, str] = Field(default={})
    programs: dict[str, str] = Field(default={})
    kernel: str = ""
    kernel_for: str = ""
    ports: dict[int, str] = Field(default={})
    conflicting_units: dict[str, str] = Field(default={})


class Network(Value):
    """The pod network of a cluster, as read from the cluster.

    ``mtu`` is the MTU of pods if it is fixed, ``overhead`` the bytes that a tunnel
    adds. ``subnets`` maps nodes to the addresses with prefix length that they report. If ``tunnels`` is "across
    subnets", only nodes in different subnets use a tunnel.
    ``reflectors`` are the BGP route reflectors, None if the nodes do not use any. ``refusals`` are the reasons to
    refuse any join. ``needs_join_step`` means that a join changes or verifies something in the network's own API,
    ``needs_leave_step`` that the removal of a node does.
    """

    description: str = ""
    uses_node_cidrs: bool = True
    needs: Needs = Needs()
    mtu: int = 0
    overhead: int = 0
    cidrs: tuple[str, ...] = ()
    tunnels: Literal["never", "across subnets", "always"] = "never"
    subnets: dict[str, str] = Field(default={})
    needs_one_subnet: bool = False
    replaces_proxy: bool = False
    reflectors: tuple[str, ...] | None = None
    warnings: tuple[Finding, ...] = ()
    refusals: tuple[str, ...] = ()
    needs_join_step: bool = False
    needs_leave_step: bool = False


class ExpectedNetwork(Network):
    """A network that cannot be read: it has only ``needs``, with the modules of the CNI's default configuration."""


def network_driver(daemonset: str, pod_spec: Mapping[str, Any]) -> str:
    """Return the driver of the network whose agent a DaemonSet runs; empty for none, and for two, as in Canal."""
    if re.search("windows|pre-flight", daemonset):
        return ""
    images = "\n".join(each.get("image", "") for each in pod_spec.get("containers") or ())
    drivers = [driver for driver, (name, _) in _DAEMONSETS.items() if re.fullmatch(name, daemonset)] or [
        driver for driver, (_, image) in _DAEMONSETS.items() if re.search(rf"(?m)\b{image}([:@][^/\n]*)?$", images)
    ]
    return drivers[0] if len(drivers) == 1 else ""


def on_one_subnet(one: str, others: Mapping[str, str]) -> tuple[list[str], list[str]]:
    """Split ``others`` (name to address) into those in the subnet of ``one`` (ADDRESS/PREFIX) and those outside."""
    subnet = ipaddress.ip_interface(one).network
    inside, outside = list[str](), list[str]()
    for name, address in others.items():
        if address:
            (inside if ipaddress.ip_address(address) in subnet else outside).append(name)
    return inside, outside


def overlapping(cidrs: Iterable[str], other: str) -> list[str]:
    """Return the ``cidrs`` that overlap ``other``."""
    wanted = ipaddress.ip_network(other)
    return [
        cidr
        for cidr in cidrs
        if (found := ipaddress.ip_network(cidr)).version == wanted.version and found.overlaps(wanted)
    ]
