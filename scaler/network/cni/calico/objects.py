"""Read Calico's objects as values, from the API or from etcd, whichever is its datastore."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any, Protocol

from pydantic import Field

from scaler.clients.kube import node_metadata
from scaler.clients.kube.resources import Resource
from scaler.model.network import Network
from scaler.model.state import ApiObject

if TYPE_CHECKING:
    from scaler.clients.etcd import Etcd
    from scaler.clients.kube import JsonObject, Kube

GROUP = "crd.projectcalico.org"
ADDRESS, CLUSTER_ID = "projectcalico.org/IPv4Address", "projectcalico.org/RouteReflectorClusterID"
TUNNELS = {"ipip": "projectcalico.org/IPv4IPIPTunnelAddr", "vxlan": "projectcalico.org/IPv4VXLANTunnelAddr"}
_PREFIX = "/calico/resources/v3/projectcalico.org/"
_BLOCKS_PREFIX = "/calico/ipam/v2/assignment/"


class IpPool(ApiObject):
    """spec of an IPPool; an encapsulation is Never, CrossSubnet or Always."""

    cidr: str
    ipip: str = Field(default="Never", alias="ipipMode")
    vxlan: str = Field(default="Never", alias="vxlanMode")
    disabled: bool = False
    selector: str = Field(default="all()", alias="nodeSelector")
    block_size: int = Field(default_factory=lambda pool: 122 if ":" in pool["cidr"] else 26, alias="blockSize")
    uses: tuple[str, ...] = Field(default=("Workload", "Tunnel"), alias="allowedUses")
    assignment: str = Field(default="Automatic", alias="assignmentMode")

    @property
    def for_pods(self) -> bool:
        """Return whether pods get addresses from this pool automatically."""
        return "Workload" in self.uses and self.assignment == "Automatic"


class Bgp(ApiObject):
    """spec of the BGPConfiguration called default; where there is none these are Calico's own defaults."""

    mesh: bool = Field(default=True, alias="nodeToNodeMeshEnabled")
    as_number: int | str = Field(default=64512, alias="asNumber")


class Felix(ApiObject):
    """spec of the FelixConfiguration called default, with the fields that a host has to support."""

    bpf: bool = Field(default=False, alias="bpfEnabled")
    wireguard: bool = Field(default=False, alias="wireguardEnabled")
    ipip_mtu: int = Field(default=0, alias="ipipMTU")
    vxlan_mtu: int = Field(default=0, alias="vxlanMTU")


class BgpPeer(ApiObject):
    """A BGPPeer: the nodes that it applies to (one, those selected, or all), and their peers."""

    name: str
    node: str = ""
    node_selector: str = Field(default="", alias="nodeSelector")
    address: str = Field(default="", alias="peerIP")
    selector: str = Field(default="", alias="peerSelector")
    as_number: int | str | None = Field(default=None, alias="asNumber")
    labels: dict[str, str] = Field(default={})


class CalicoNode(ApiObject):
    """A node as Calico knows it: its address with prefix, and the cluster ID that makes it a reflector."""

    name: str
    address: str = ""
    cluster_id: str = ""
    labels: dict[str, str] = Field(default={})


class Calico(Network):
    """The network, with what the driver needs again at a join."""

    datastore: str = "kubernetes"
    # Whether calico-node takes the name of its host, and not that of its Node.
    uses_host_names: bool = False
    # The Node of each name in Calico's etcd; None if the datastore was not read.
    node_names: dict[str, str] | None = None
    mesh: bool = True
    bgp: bool = True
    as_number: str = "64512"
    peers: tuple[BgpPeer, ...] = ()
    members: tuple[CalicoNode, ...] = ()
    tunnel: str = ""
    # Which nodes get an address for the tunnel, and whether nodes need BGP to reach each other's pods.
    tunnelled: tuple[str, ...] = ()
    routed: bool = True
    # Pools that pods get addresses from, and those of them that have none left for a new node.
    pools: tuple[IpPool, ...] = ()
    full: tuple[str, ...] = ()
    # Labels that scaler will give to hosts that are not nodes yet.
    labels: dict[str, dict[str, str]] = Field(default={})


class Datastore(Protocol):
    """Calico's datastore."""

    def list_objects(self, kind: str) -> list[JsonObject]:
        """Return all objects of ``kind``, a plural word."""

    def members(self) -> tuple[CalicoNode, ...]:
        """Return the nodes as Calico knows them."""

    def blocks(self) -> list[JsonObject]:
        """Return the address blocks with their allocations."""


class ApiDatastore:
    """Datastore kubernetes: kinds of the API, and annotations of the Nodes."""

    def __init__(self, kube: Kube) -> None:
        self._kube = kube

    def list_objects(self, kind: str) -> list[JsonObject]:
        """Return all objects of ``kind``."""
        return self._kube.get(Resource(GROUP, kind))

    def members(self) -> tuple[CalicoNode, ...]:
        """Return the Nodes with what calico-node wrote on them."""
        return tuple(
            CalicoNode(
                name=node.name,
                address=node.metadata.annotations.get(ADDRESS, ""),
                cluster_id=node.metadata.annotations.get(CLUSTER_ID, ""),
                labels=node.metadata.labels,
            )
            for node in node_metadata(self._kube)
        )

    def blocks(self) -> list[JsonObject]:
        """Return the address blocks with their allocations."""
        return [block["spec"] for block in self.list_objects("ipamblocks")]


class EtcdDatastore:
    """Datastore etcd: each object has a key."""

    def __init__(self, etcd: Etcd) -> None:
        self._etcd = etcd

    def list_objects(self, kind: str) -> list[JsonObject]:
        """Return all objects of ``kind``."""
        return [json.loads(value) for _, value in sorted(self._etcd.read(f"{_PREFIX}{kind}/").items())]

    def members(self) -> tuple[CalicoNode, ...]:
        """Return Calico's own nodes."""
        found = []
        for item in self.list_objects("nodes"):
            meta, bgp = item["metadata"], (item.get("spec") or {}).get("bgp") or {}
            found.append(
                CalicoNode(
                    name=meta["name"],
                    address=bgp.get("ipv4Address", ""),
                    cluster_id=bgp.get("routeReflectorClusterID", ""),
                    labels=meta.get("labels") or {},
                )
            )
        return tuple(found)

    def blocks(self) -> list[JsonObject]:
        """Return the address blocks with their allocations."""
        return [json.loads(value) for value in self._etcd.read(_BLOCKS_PREFIX).values()]


def spec_of(data: JsonObject) -> dict[str, Any]:
    """Return an object's spec without what is null."""
    return {name: value for name, value in (data.get("spec") or {}).items() if value is not None}


def pools(objects: Datastore, *, ipv6: bool = False) -> tuple[IpPool, ...]:
    """Return the pools of one address family that are not disabled."""
    found = [IpPool.model_validate(spec_of(item)) for item in objects.list_objects("ippools")]
    return tuple(pool for pool in found if not pool.disabled and (":" in pool.cidr) is ipv6)


def bgp(objects: Datastore) -> Bgp:
    """Return the configuration that applies to all nodes."""
    return Bgp.model_validate(_default(objects, "bgpconfigurations"))


def felix(objects: Datastore) -> Felix:
    """Return the configuration that applies to all nodes."""
    return Felix.model_validate(_default(objects, "felixconfigurations"))


def peers(objects: Datastore) -> tuple[BgpPeer, ...]:
    """Return the BGPPeers of IPv4."""
    found = []
    for item in objects.list_objects("bgppeers"):
        meta = item["metadata"]
        found.append(
            BgpPeer.model_validate({**spec_of(item), "name": meta["name"], "labels": meta.get("labels") or {}})
        )
    return tuple(found)


def _default(objects: Datastore, kind: str) -> dict[str, Any]:
    return next((spec_of(item) for item in objects.list_objects(kind) if item["metadata"]["name"] == "default"), {})
