"""Support Calico with BGP in a mesh or by route reflectors, with tunnels, or for policy only.

The settings are read from Calico's own objects.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from scaler import assets
from scaler.clients.kube import KubeError, resources
from scaler.clients.kube import nodes as kube_nodes
from scaler.errors import PreflightError
from scaler.model.findings import Finding
from scaler.model.network import IPV4_HEADER, VXLAN_HEADERS, WIREGUARD_HEADERS, Needs, Network, on_one_subnet
from scaler.model.pods import VERIFICATION
from scaler.network.cni import Cni, CniClients, Lacking, Plain, daemonset
from scaler.network.cni import reflectors as cni_reflectors
from scaler.network.cni.calico import allocations, endpoints, objects, peering, release, site
from scaler.network.cni.calico.objects import ApiDatastore, Calico, EtcdDatastore
from scaler.network.cni.calico.selector import matches

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence

    from scaler.model.facts import HostFacts
    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import Node
    from scaler.network.address_records import AddressRecords
    from scaler.network.cni.calico.objects import Datastore, Felix, IpPool
    from scaler.network.etcd_list import EtcdList

NAMESPACES = ("kube-system", "calico-system")
_DAEMONSET = "calico-node"
_BGP_PORT = {179: "Calico's BIRD"}
# The oldest kernel for the eBPF data plane; Red Hat's distributions support it with their own 4.18.
_BPF_KERNEL = "5.3"
_OVERHEADS = {"ipip": IPV4_HEADER, "vxlan": VXLAN_HEADERS}


class CalicoDriver(Plain):
    """The driver for Calico.

    calico-node writes a node's address to its Node, or into etcd. BGP peers and address blocks are objects of Calico.
    """

    def read(self, clients: CniClients) -> Network:
        """Return how Calico is set up, by calico-node, IPPools, BGPConfiguration, FelixConfiguration and BGPPeers."""
        found = daemonset.find(clients.kube, _DAEMONSET, NAMESPACES, _DAEMONSET)
        backend = found.environment.get("CALICO_NETWORKING_BACKEND") or "bird"
        uses_node_cidrs = backend == "none" or _uses_pod_cidr(found.environment)
        store = _store(clients, found.environment)
        uses_host_names = not isinstance(store, ApiDatastore) and "NODENAME" not in found.environment
        if store is None:
            description = f"calico {found.version}, datastore etcd at {found.environment.get('ETCD_ENDPOINTS', '?')}"
            message = "Calico uses a separate etcd: its IPPools and BGP settings were not read"
            return Calico(
                description=f"{description}, not read",
                uses_node_cidrs=uses_node_cidrs,
                datastore="etcd",
                uses_host_names=uses_host_names,
                warnings=(Finding.note("calico-not-read", message),),
                needs_join_step=True,
                needs_leave_step=True,
            )
        datastore = "kubernetes" if isinstance(store, ApiDatastore) else "etcd"
        try:
            felix = objects.felix(store)
            pools = objects.pools(store) if backend != "none" else ()
            ipv6 = clients.cluster.settings.dual_stack or found.environment.get("IP6", "none") not in {"", "none"}
            both = (*pools, *objects.pools(store, ipv6=True)) if pools and ipv6 else pools
            bgp, peers = objects.bgp(store), objects.peers(store)
            members = store.members()
            if names := _node_names(store):
                members = tuple(each.model_copy(update={"name": names.get(each.name, each.name)}) for each in members)
                peers = tuple(each.model_copy(update={"node": names.get(each.node, each.node)}) for each in peers)
        except KubeError as e:
            raise PreflightError(
                f"Calico's objects cannot be read: {e.message}",
                hint="check DATASTORE_TYPE of calico-node; nothing was changed",
            ) from e
        uses_bgp = backend == "bird"
        network = Calico(
            datastore=datastore,
            uses_host_names=uses_host_names,
            node_names=names,
            uses_node_cidrs=uses_node_cidrs,
            mesh=bgp.mesh,
            bgp=uses_bgp,
            as_number=str(bgp.as_number),
            peers=peers if uses_bgp else (),
            members=members,
            tunnel=_tunnel(pools),
            tunnelled=_tunnelled(pools, found.environment),
            routed=any(pool.vxlan == "Never" for pool in pools),
            labels=_labels(clients.cluster),
            tunnels=_tunnels(pools),
            subnets={member.name: member.address for member in members if member.address},
            cidrs=tuple(pool.cidr for pool in both),
            pools=() if _uses_pod_cidr(found.environment) else tuple(pool for pool in both if pool.for_pods),
            needs=_needs(both, felix, uses_bgp=uses_bgp),
            mtu=_mtu(clients, found.namespace, pools, felix),
            overhead=max(_OVERHEADS.get(_tunnel(pools), 0), WIREGUARD_HEADERS if felix.wireguard else 0),
            refusals=() if pools or backend == "none" else ("Calico has no enabled IPPool",),
            warnings=cni_reflectors.mesh_warning(len(members)) if uses_bgp and bgp.mesh else (),
            needs_join_step=True,
            needs_leave_step=True,
        )
        reflectors = peering.reflectors(network) if uses_bgp and not bgp.mesh else None
        routing = _description(network, backend, both, felix, reflectors)
        description = f"calico {found.version}, datastore {datastore}: {routing}"
        return network.model_copy(update={"reflectors": reflectors, "description": description})

    def examine(self, clients: CniClients, network: Network) -> Network:
        """Add the site's policies and full pools that would make the join of a node fail."""
        if not isinstance(network, Calico) or network.datastore != "kubernetes":
            return network
        pods = clients.cluster.settings.verify_pods
        found = clients.kube.find(resources.NAMESPACES, pods.namespace) if pods.namespace else None
        own = {"projectcalico.org/name": pods.namespace} if pods.namespace else VERIFICATION
        labels = found["metadata"].get("labels", {}) if found else pods.namespace_labels
        denying_policies = site.denying_policies(ApiDatastore(clients.kube), pods.labels, {**labels, **own})
        which = f"namespace {pods.namespace}" if pods.namespace else "namespaces with the label app=scaler-verify"
        refusals = [
            f"GlobalNetworkPolicy {name} denies all traffic of new pods before any policy can allow it: "
            f"let its namespaceSelector leave out {which}"
            for name in denying_policies
        ]
        full = site.full_pools(ApiDatastore(clients.kube), network.pools)
        return network.model_copy(update={"refusals": (*network.refusals, *refusals), "full": full})

    def violations(self, network: Network, host: Host, facts: HostFacts, nodes: Sequence[Node]) -> Iterator[Finding]:
        """Refuse a node whose pods get no address or that has no BGP peer, and a reflector that no BGPPeer selects."""
        if not isinstance(network, Calico):
            return
        for ipv6 in (False, True):
            yield from _address_violations(network, [p for p in network.pools if (":" in p.cidr) is ipv6], host)
        if not network.bgp:
            return
        if network.mesh and network.tunnels == "never" and network.cidrs:
            yield from _subnet_warnings(host, facts, nodes)
        wanted = bool(host.variables.get("cni_reflector"))
        if wanted:
            yield from _reflector_violations(network)
        lacks = network.routed and not network.mesh and not wanted and not peering.has_peer(network, host)
        if lacks and not peering.usual_peers(network):
            yield Finding.unmet(
                "no-bgp-peer",
                "the BGP mesh is off, and no BGPPeer selects this node: it would get no routes",
                fix="let a BGPPeer's nodeSelector select it, for example nodeSelector: all()",
            )
        elif lacks and network.datastore == "etcd":
            usual = ", ".join(peering.usual_peers(network))
            yield Finding.unmet(
                "no-bgp-peer",
                f"each node has BGPPeers of its own, and this one has none to {usual}",
                fix="create them with calicoctl first: scaler does not write into Calico's etcd",
            )

    def may_leave(self, network: Network, names: Sequence[str], nodes: Sequence[Node]) -> str:
        """Refuse to remove the last reflectors if other nodes stay."""
        return cni_reflectors.last_reflectors_error(network.reflectors or (), names, nodes)

    def join(self, clients: CniClients, hosts: Sequence[Host]) -> dict[str, str]:
        """Set up hosts with ``cni_reflector`` as reflectors, and create BGPPeers if similar nodes have their own."""
        network = self.read(clients)
        if not isinstance(network, Calico) or not network.bgp or network.mesh or network.datastore != "kubernetes":
            return {}
        failures = {}
        for host in hosts:
            try:
                _join(clients, network, host)
            except KubeError as e:
                failures[host.name] = e.message
        return failures

    def lacking(self, clients: CniClients, hosts: Sequence[Host]) -> Mapping[str, Lacking]:
        """Check that calico-node is Ready on each node, and has published the addresses of the node and its tunnel."""
        found = daemonset.find(clients.kube, _DAEMONSET, NAMESPACES, _DAEMONSET)
        problems = {host.name: daemonset.why_not_ready(clients.kube, found, host.name) for host in hosts}
        # The network has something of every node, so it is read only once a pod is Ready.
        network = None if all(problems.values()) else self.read(clients)
        if isinstance(network, Calico) and network.cidrs:
            problems |= {h.name: _why_not_published(clients, network, h) for h in hosts if not problems[h.name]}
        return {name: Lacking(f"calico: {why}") for name, why in problems.items() if why}

    def unjoin(self, clients: CniClients, host: Host) -> None:
        """Delete the BGPPeers that the join created; labels and annotations are deleted with the Node."""
        found = daemonset.find(clients.kube, _DAEMONSET, NAMESPACES, _DAEMONSET)
        if isinstance(_store(clients, found.environment), ApiDatastore):
            clients.kube.delete(release.BGP_PEERS, release.created_peers(clients.kube, host.name))

    def leave(self, clients: CniClients, hosts: Sequence[Host]) -> dict[str, Finding]:
        """Delete BGPPeers and address blocks; if the datastore is etcd, return what to delete with calicoctl."""
        found = daemonset.find(clients.kube, _DAEMONSET, NAMESPACES, _DAEMONSET)
        store = _store(clients, found.environment)
        names = [host.name for host in hosts]
        if isinstance(store, ApiDatastore):
            release.delete_peers(clients.kube, hosts)
            return release.release_addresses(clients.kube, names)
        known = _node_names(store) if store else {name: name for name in names}
        message = "Calico's etcd may still have its node"
        return {
            name: Finding.action("calico-node-left", message, fix=f"calicoctl delete node {own}")
            for own, name in known.items()
            if name in names
        }

    def etcd_list(self, clients: CniClients) -> EtcdList | None:
        """Return calico-node's list of members, if its datastore is the cluster's etcd."""
        try:
            found = daemonset.find(clients.kube, _DAEMONSET, NAMESPACES, _DAEMONSET)
        except PreflightError:
            return None
        if not isinstance(_store(clients, found.environment), EtcdDatastore):
            return None
        return endpoints.read(clients, found.name, found.namespace, found.environment[endpoints.VARIABLE])

    def set_etcd_list(self, clients: CniClients, found: EtcdList, urls: Collection[str]) -> None:
        """Write ``urls`` into calico-config."""
        clients.kube.retry_on_conflict(lambda: endpoints.write(clients.kube, found, urls))

    def address_records(self, clients: CniClients) -> AddressRecords | None:
        """Return the allocations of Calico's own IPAM, unless they are in a separate etcd."""
        environment = daemonset.find(clients.kube, _DAEMONSET, NAMESPACES, _DAEMONSET).environment
        store = _store(clients, environment)
        if store is None or _uses_pod_cidr(environment):
            return None
        return allocations.read(store)


def _store(clients: CniClients, environment: Mapping[str, str]) -> Datastore | None:
    """Return the datastore of Calico's objects; None if that is an etcd which is not the cluster's."""
    if environment.get("DATASTORE_TYPE", "") == "kubernetes":
        return ApiDatastore(clients.kube)
    own = endpoints.has_member(clients, environment.get(endpoints.VARIABLE, ""))
    return EtcdDatastore(clients.etcd) if own else None


def _node_names(store: Datastore) -> dict[str, str]:
    """Return the name of each Node by its name in Calico's etcd, which is the hostname by default."""
    names = {}
    for node in store.list_objects("nodes") if isinstance(store, EtcdDatastore) else ():
        references = {each["orchestrator"]: each.get("nodeName") for each in objects.spec_of(node).get("orchRefs", ())}
        names[node["metadata"]["name"]] = references.get("k8s") or node["metadata"]["name"]
    return names


def _labels(cluster: Cluster) -> dict[str, dict[str, str]]:
    """Return the labels that scaler and kubelet give to nodes, by host; a host on standby gets those of a worker."""
    hosts = {host.name: host for host in (*cluster.standby, *cluster.workers, *cluster.masters)}
    masters = {host.name for host in cluster.masters}
    return {
        name: {
            "kubernetes.io/arch": cluster.settings.for_host(host).kubernetes_arch,
            **cluster.carried_by(host, master=name in masters).labels,
        }
        for name, host in hosts.items()
    }


def _join(clients: CniClients, network: Calico, host: Host) -> None:
    """Make the node of ``host`` a reflector, or create BGPPeers for it if similar nodes have their own."""
    if host.variables.get("cni_reflector"):
        clients.kube.annotate([host.name], {objects.CLUSTER_ID: peering.cluster_id(network)})
        clients.kube.label([host.name], peering.reflector_labels(network) or {})
    elif not peering.has_peer(network, host, own=False):
        clients.kube.apply(peering.missing_peers(network, host))


def _tunnel(pools: Sequence[IpPool]) -> str:
    if any(pool.vxlan != "Never" for pool in pools):
        return "vxlan"
    return "ipip" if any(pool.ipip != "Never" for pool in pools) else ""


def _uses_pod_cidr(environment: Mapping[str, str]) -> bool:
    """Return whether pods get addresses from the Node's pod CIDR."""
    return environment.get("USE_POD_CIDR", "false").lower() == "true"


def _tunnelled(pools: Sequence[IpPool], environment: Mapping[str, str]) -> tuple[str, ...]:
    """Return the selectors of the nodes that calico-node gives an address for the tunnel; host-local IPAM has none."""
    if _uses_pod_cidr(environment):
        return ()
    return tuple(pool.selector for pool in pools if {pool.ipip, pool.vxlan} != {"Never"})


def _tunnels(pools: Sequence[IpPool]) -> Literal["never", "across subnets", "always"]:
    modes = {mode for pool in pools for mode in (pool.ipip, pool.vxlan)}
    return "always" if "Always" in modes else "across subnets" if "CrossSubnet" in modes else "never"


def _needs(pools: Sequence[IpPool], felix: Felix, *, uses_bgp: bool) -> Needs:
    modules = {"ip_set": "Calico's policy", "nf_conntrack": "Calico's policy"}
    if any(pool.ipip != "Never" for pool in pools):
        modules["ipip"] = "Calico's IP-in-IP"
    if any(pool.vxlan != "Never" for pool in pools):
        modules["vxlan"] = "Calico's VXLAN"
    if felix.wireguard:
        modules["wireguard"] = "Calico's encryption"
    return Needs(
        modules=modules,
        kernel=_BPF_KERNEL if felix.bpf else "",
        kernel_for="Calico's eBPF data plane" if felix.bpf else "",
        ports=_BGP_PORT if uses_bgp else {},
    )


def _mtu(clients: CniClients, namespace: str, pools: Sequence[IpPool], felix: Felix) -> int:
    """Return the MTU of pods if it is fixed; 0 if each node finds its own."""
    given = daemonset.read_config_map(clients.kube, "calico-config", namespace).get("veth_mtu", "0")
    own = {"ipip": felix.ipip_mtu, "vxlan": felix.vxlan_mtu}.get(_tunnel(pools), 0)
    if given and not given.isdecimal():
        raise PreflightError(f"calico-config has veth_mtu {given!r}, which is not a number", hint="correct it first")
    return int(given or 0) or own


def _description(
    network: Calico, backend: str, pools: Sequence[IpPool], felix: Felix, reflectors: tuple[str, ...] | None
) -> str:
    if backend == "none":
        return "policy only, on top of another network"
    parts = []
    if network.bgp and network.mesh:
        parts.append(f"BGP full mesh, AS {network.as_number}")
    elif network.bgp:
        by = f"by reflectors {', '.join(reflectors)}" if reflectors else "by BGPPeers alone"
        parts.append(f"BGP {by}, AS {network.as_number}")
    names = {"ipip": "IP-in-IP", "vxlan": "VXLAN"}
    if network.tunnel:
        parts.append(names[network.tunnel] + (" across subnets" if network.tunnels == "across subnets" else ""))
    if felix.wireguard:
        parts.append("WireGuard")
    if felix.bpf:
        parts.append("eBPF data plane")
    return ", ".join([*parts, f"pool {', '.join(pool.cidr for pool in pools) or 'none'}"])


def _address_violations(network: Calico, family: Sequence[IpPool], host: Host) -> Iterator[Finding]:
    """Refuse a node that no IPPool of an address ``family`` selects, or only full ones."""
    labels = peering.labels_of(network, host)
    cidrs = [pool.cidr for pool in family if matches(pool.selector, labels)]
    if family and not cidrs:
        pools = "; ".join(f"{pool.cidr}: {pool.selector}" for pool in family)
        yield Finding.unmet(
            "no-ip-pool",
            f"no IPPool selects this node, so its pods would get no address ({pools})",
            fix="give the node a matching label (labels of its pool in the inventory), or create an IPPool for it",
        )
    elif cidrs and set(cidrs) <= set(network.full):
        yield Finding.unmet(
            "ip-pool-full",
            f"IPPool {', '.join(cidrs)} has no address left for a new node",
            fix="create another IPPool, or enlarge this one",
        )


def _subnet_warnings(host: Host, facts: HostFacts, nodes: Sequence[Node]) -> Iterator[Finding]:
    """Warn if there are no tunnels and nodes are in another subnet: routers between them need the routes to pods."""
    own = facts.with_prefix(host.address)
    _, outside = on_one_subnet(own, {n.name: n.internal_ip for n in nodes if n.name != host.name})
    if "/" in own and outside:
        yield Finding.action(
            "other-subnet",
            f"{len(outside)} nodes are not in its subnet {own}, and Calico's pools do not tunnel",
            fix="set ipipMode or vxlanMode to CrossSubnet, or let the routers learn the pods' routes",
        )


def _reflector_violations(network: Calico) -> Iterator[Finding]:
    if network.mesh:
        yield Finding.unmet(
            "reflector-unused",
            "cni_reflector is true while Calico's full mesh is on",
            fix="create BGPPeers for reflectors and switch nodeToNodeMeshEnabled off first "
            f"({assets.page('reference/inventory.md')})",
        )
    elif network.datastore != "kubernetes":
        yield Finding.unmet(
            "reflector-unsupported",
            "cni_reflector is true, and scaler does not write into Calico's etcd",
            fix="remove cni_reflector, and set up the route reflector with calicoctl",
        )
    elif peering.reflector_labels(network) is None:
        yield Finding.unmet(
            "reflector-unused",
            "cni_reflector is true, and no BGPPeer's peerSelector has the label of the reflectors",
            fix="create a BGPPeer with peerSelector: has(route-reflector)",
        )


def _why_not_published(clients: CniClients, network: Calico, host: Host) -> str:
    addresses = {member.name: member.address.partition("/")[0] for member in network.members}
    address = addresses.get(host.name, "")
    if network.bgp and daemonset.has_wrong_address(clients.kube, host, address, lambda node: addresses.get(node.name)):
        return f"calico-node took the address {address or 'none'} instead of {host.address} (IP_AUTODETECTION_METHOD)"
    tunnel = objects.TUNNELS.get(network.tunnel, "")
    labels = peering.labels_of(network, host)
    annotations = next((node.metadata.annotations for node in kube_nodes(clients.kube, [host.name])), {})
    tunnels = tunnel and any(matches(selector, labels) for selector in network.tunnelled)
    if tunnels and network.datastore == "kubernetes" and not annotations.get(tunnel):
        return f"its Node has no {tunnel} yet"
    return ""


DRIVER: Cni = CalicoDriver()
