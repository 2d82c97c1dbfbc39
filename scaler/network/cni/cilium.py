"""Support Cilium: the kernel that each version needs, and whether it replaces kube-proxy."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from scaler.clients.kube.resources import Resource
from scaler.model import versions
from scaler.model.findings import Finding
from scaler.model.network import Needs, Network
from scaler.network.cni import Cni, CniClients, Lacking, Plain, daemonset

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.model.inventory import Host

NAMESPACES = ("kube-system", "cilium")
_CONFIG = "cilium-config"
_NODES = Resource("cilium.io", "ciliumnodes")
# The oldest kernel of each version, by Cilium's system requirements.
KERNELS = {"1.0": "4.9.17", "1.14": "4.19.57", "1.16": "5.4", "1.18": "5.10"}
# The oldest kernel with which Cilium can replace kube-proxy, by its guide to running without kube-proxy.
REPLACING_KERNEL = "4.19.57"
# Up to 1.13 the option had more values than true and false.
_REPLACES = ("true", "strict")
_KERNEL_UNCHECKED = Finding.note(
    "kernel-not-checked", "Cilium's image tag has no version, so the host's kernel version is not checked"
)


class Cilium(Plain):
    """The driver for Cilium.

    Its agent creates a CiliumNode for each node; scaler deletes it together with the Node.
    """

    needs_operator = True
    node_kinds: tuple[Resource, ...] = (_NODES,)

    def read(self, clients: CniClients) -> Network:
        """Return how Cilium is set up, by cilium-config and the version of the agent's image."""
        found = daemonset.find(clients.kube, "cilium", NAMESPACES, "cilium-agent")
        conf = daemonset.read_config_map(clients.kube, _CONFIG, found.namespace)
        replaces = conf.get("kube-proxy-replacement", "").lower() in _REPLACES
        tunnel = _tunnel(conf)
        encrypts = conf.get("enable-wireguard", "false") == "true"
        what, kernel = f"Cilium {found.version}", kernel_for(found.version)
        if kernel and replaces:
            kernel = max(kernel, REPLACING_KERNEL, key=versions.parts)
        modules = {tunnel: f"{what}'s tunnels"} if tunnel else {}
        if encrypts:
            modules["wireguard"] = f"{what}'s encryption"
        proxy = "in place of kube-proxy" if replaces else "beside kube-proxy"
        pools = " ".join(conf.get(f"cluster-pool-{family}-cidr", "") for family in ("ipv4", "ipv6"))
        cidrs = tuple(pools.split()) if _ipam(conf) == "cluster-pool" else ()
        tunnels: Literal["never", "across subnets", "always"] = "always" if tunnel else "never"
        direct = not tunnel and conf.get("auto-direct-node-routes", "false") == "true"
        return Network(
            description=f"cilium {found.version}, {tunnel or 'native routing'}, {proxy}, IPAM {_ipam(conf)}",
            uses_node_cidrs=_ipam(conf) == "kubernetes",
            needs=Needs(modules=modules, kernel=kernel, kernel_for=what),
            # This is the MTU of the link: Cilium subtracts the tunnel's headers itself.
            mtu=int(mtu) if (mtu := conf.get("mtu", "")).isdigit() else 0,
            cidrs=cidrs or (clients.cluster.settings.pod_networks if _ipam(conf) == "kubernetes" else ()),
            tunnels=tunnels,
            needs_one_subnet=direct and conf.get("direct-routing-skip-unreachable", "false") != "true",
            replaces_proxy=replaces,
            warnings=() if kernel else (_KERNEL_UNCHECKED,),
            needs_join_step=True,
        )

    def lacking(self, clients: CniClients, hosts: Sequence[Host]) -> Mapping[str, Lacking]:
        """Check that the agent is Ready on each node, and has created its CiliumNode with the node's address."""
        found = daemonset.find(clients.kube, "cilium", NAMESPACES, "cilium-agent")
        cilium_nodes = {
            each["metadata"]["name"]: each for each in clients.kube.get(_NODES, [host.name for host in hosts])
        }
        lacking = {}
        for host in hosts:
            why = daemonset.why_not_ready(clients.kube, found, host.name)
            addresses = [
                each.get("ip", "") for each in cilium_nodes.get(host.name, {}).get("spec", {}).get("addresses") or ()
            ]
            if not why and host.address not in addresses:
                why = f"its CiliumNode has {', '.join(addresses) or 'no address'} instead of {host.address}"
            if why:
                lacking[host.name] = Lacking(f"cilium: {why}")
        return lacking


def kernel_for(version: str) -> str:
    """Return the oldest kernel that Cilium of ``version`` runs on, empty where the version is not known."""
    if not versions.parts(version):
        return ""
    fitting = [since for since in KERNELS if versions.parts(since) <= versions.parts(version)]
    return KERNELS[max(fitting, key=versions.parts)] if fitting else ""


def _tunnel(conf: Mapping[str, str]) -> str:
    """Return the encapsulation, empty if pods are routed.

    Cilium has two options for it since 1.14, and had one before.
    """
    if "routing-mode" in conf:
        return conf.get("tunnel-protocol", "vxlan") if conf["routing-mode"] == "tunnel" else ""
    tunnel = conf.get("tunnel", "vxlan")
    return "" if tunnel == "disabled" else tunnel


def _ipam(conf: Mapping[str, str]) -> str:
    return conf.get("ipam", "cluster-pool")


DRIVER: Cni = Cilium()
