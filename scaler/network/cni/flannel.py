"""Support flannel with Nodes as its datastore: a VXLAN, or host-gw routes between nodes on one link."""

from __future__ import annotations

import json
from ipaddress import ip_network
from typing import TYPE_CHECKING

from scaler.clients.kube import nodes as kube_nodes
from scaler.errors import PreflightError
from scaler.model.base import Value
from scaler.model.network import Needs, Network
from scaler.network.cni import PLUGINS, Cni, CniClients, Lacking, Plain, daemonset

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.model.inventory import Host
    from scaler.model.state import Node

# Its manifest moved from kube-system to kube-flannel with 0.20.
NAMESPACES = ("kube-flannel", "kube-system")
_CONFIG = "kube-flannel-cfg"
_ANNOTATION = "flannel.alpha.coreos.com"


class NetConf(Value):
    """net-conf.json of flannel: its networks, its backend, and whether VXLAN is for other subnets only."""

    networks: tuple[str, ...]
    backend: str
    direct_routing: bool = False
    mtu: int = 0


class Flannel(Plain):
    """The driver for flannel.

    The subnet of a node is its pod CIDR. flannel keeps its data in annotations of the Node, so they are deleted with
    it.
    """

    needs_pod_cidr = True
    plugins: tuple[str, ...] = PLUGINS

    def read(self, clients: CniClients) -> Network:
        """Return how flannel is set up, by net-conf.json."""
        found = _daemonset(clients)
        conf = net_conf(clients, found)
        settings = clients.cluster.settings
        refusals: tuple[str, ...] = ()
        # The inventory of a dual-stack cluster may have only the IPv4 network.
        if not set(map(ip_network, settings.pod_networks)) <= set(map(ip_network, conf.networks)):
            found_text = ",".join(conf.networks)
            refusals = (f"flannel's network is {found_text}, the inventory's pod_cidr is {settings.pod_cidr}",)
        return Network(
            description=f"flannel, {conf.backend}" + (", directly within a subnet" if conf.direct_routing else ""),
            needs=_needs(conf),
            cidrs=conf.networks,
            # This is the MTU of the link: flannel subtracts the tunnel's headers itself.
            mtu=conf.mtu,
            tunnels=_tunnels(conf),
            needs_one_subnet=conf.backend == "host-gw",
            refusals=refusals,
            needs_join_step=True,
        )

    def lacking(self, clients: CniClients, hosts: Sequence[Host]) -> Mapping[str, Lacking]:
        """Check that flannel runs on each node, and has published the node's address and backend as annotations."""
        found = _daemonset(clients)
        conf = net_conf(clients, found)
        own = {node.name: node for node in kube_nodes(clients.kube, [host.name for host in hosts])} if hosts else {}
        lacking = {}
        for host in hosts:
            node = own.get(host.name)
            address, backend = (_published(node, key) if node else "" for key in ("public-ip", "backend-type"))
            why = daemonset.why_not_ready(clients.kube, found, host.name)
            if not why and (
                backend != conf.backend or daemonset.has_wrong_address(clients.kube, host, address, _published)
            ):
                why = f"its Node has {backend or 'no backend'} at {address or 'no address'}"
                why += f" instead of {conf.backend} at {host.address}"
            if why:
                lacking[host.name] = Lacking(f"flannel: {why}")
        return lacking


def _published(node: Node, key: str = "public-ip") -> str:
    return node.metadata.annotations.get(f"{_ANNOTATION}/{key}", "")


def _daemonset(clients: CniClients) -> daemonset.DaemonSet:
    return daemonset.find(clients.kube, "kube-flannel-ds", NAMESPACES, "kube-flannel")


def net_conf(clients: CniClients, found: daemonset.DaemonSet) -> NetConf:
    """Return flannel's configuration from its ConfigMap; raises PreflightError if it cannot be read."""
    names = found.config_maps or (_CONFIG,)
    maps = (daemonset.read_config_map(clients.kube, name, found.namespace) for name in names)
    text = next((each["net-conf.json"] for each in maps if "net-conf.json" in each), "")
    try:
        parsed = json.loads(text)
        backend = parsed.get("Backend") or {}
        keys = ("Network", "IPv6Network") if parsed.get("EnableIPv6") else ("Network",)
        return NetConf(
            networks=tuple(str(ip_network(parsed[key], strict=False)) for key in keys),
            backend=str(backend.get("Type", "udp")).lower(),
            direct_routing=bool(backend.get("DirectRouting", False)),
            mtu=int(backend.get("MTU", 0)),
        )
    except (ValueError, KeyError, AttributeError) as e:
        raise PreflightError(
            f"ConfigMap {found.namespace}/{names[0]}: net-conf.json cannot be read: {e}",
            hint="correct the ConfigMap; nothing was changed",
        ) from e


def _needs(conf: NetConf) -> Needs:
    what = f"flannel's backend {conf.backend}"
    modules = {"vxlan": "vxlan", "wireguard": "wireguard"}
    return Needs(modules={"br_netfilter": what} | {modules[b]: what for b in modules if b == conf.backend})


def _tunnels(conf: NetConf) -> str:
    if conf.backend == "host-gw":
        return "never"
    return "across subnets" if conf.direct_routing else "always"


DRIVER: Cni = Flannel()
