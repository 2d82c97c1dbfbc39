"""Find the BGP peers of a Calico node, and the BGPPeers that a joining node lacks, without I/O."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from scaler.network.cni.calico.selector import labels_for, matches

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.clients.kube import JsonObject
    from scaler.model.inventory import Host
    from scaler.network.cni.calico.objects import BgpPeer, Calico, CalicoNode

NODE_LABEL = "scaler.dev/node"
# Calico's documentation gives this ID to the first reflectors.
FIRST_CLUSTER_ID = "244.0.0.1"


def labels_of(network: Calico, host: Host) -> dict[str, str]:
    """Return the labels that the node of ``host`` has, or will get from its kubelet."""
    known = next((member.labels for member in network.members if member.name == host.name), {})
    usual = {"kubernetes.io/hostname": host.name, "kubernetes.io/os": "linux", "beta.kubernetes.io/os": "linux"}
    return {**usual, **network.labels.get(host.name, {}), **known}


def applies_to(peer: BgpPeer, name: str, labels: Mapping[str, str]) -> bool:
    """Return whether ``peer`` applies to this node: by its name, by a selector, or because it applies to all nodes."""
    if peer.node:
        return peer.node == name
    return matches(peer.node_selector, labels) if peer.node_selector else True


def has_peer(network: Calico, host: Host, *, own: bool = True) -> bool:
    """Return whether any BGPPeer gives the node of ``host`` a peer, from either side.

    Without ``own``, BGPPeers that name this node do not count: an earlier run may have created some of them.
    """
    labels = labels_of(network, host)
    others = [member for member in network.members if member.name != host.name]
    for peer in (each for each in network.peers if own or each.node != host.name):
        if applies_to(peer, host.name, labels) and (
            peer.address or any(matches(peer.selector, o.labels) for o in others)
        ):
            return True
        if (
            peer.selector
            and matches(peer.selector, labels)
            and any(applies_to(peer, other.name, other.labels) for other in others)
        ):
            return True
    return False


def reflectors(network: Calico) -> tuple[str, ...]:
    """Return the nodes that are reflectors."""
    return tuple(member.name for member in network.members if member.cluster_id)


def usual_peers(network: Calico) -> tuple[str, ...]:
    """Return the addresses for which every node with BGPPeers of its own has one; empty if there are none in common."""
    own = reflectors(network)
    by_node: dict[str, set[str]] = {}
    for peer in network.peers:
        if peer.node and peer.address and peer.node not in own:
            by_node.setdefault(peer.node, set()).add(peer.address)
    common = set.intersection(*by_node.values()) if by_node else set()
    return tuple(sorted(common))


def missing_peers(network: Calico, host: Host) -> list[JsonObject]:
    """Return the BGPPeers that ``host`` lacks if each node has its own: to the usual peers, and back from them.

    A reflector that is a node of the cluster needs a BGPPeer to the new node too. Other reflectors are configured by
    their owners.
    """
    existing = {(peer.node, peer.address) for peer in network.peers}
    owner = {member.address.partition("/")[0]: member for member in network.members if member.address}
    found = []
    for address in usual_peers(network):
        number = next(p.as_number for p in network.peers if p.address == address and p.node)
        if (host.name, address) not in existing:
            found.append(_peer(host.name, host.name, address, number))
        reflector = owner.get(address)
        if reflector and _peers_with_each_client(network, reflector) and (reflector.name, host.address) not in existing:
            found.append(_peer(host.name, reflector.name, host.address, network.as_number))
    return found


def _peers_with_each_client(network: Calico, reflector: CalicoNode) -> bool:
    """Return whether ``reflector`` has a BGPPeer for each of its clients."""
    return any(peer.node == reflector.name and peer.address for peer in network.peers)


def _peer(joining: str, node: str, address: str, number: int | str | None) -> JsonObject:
    name = f"scaler-{node}-{address.replace('.', '-').replace(':', '-')}"
    # An AS number may be written as two numbers with a dot.
    system = {} if number is None else {"asNumber": int(number) if str(number).isdigit() else number}
    return {
        "apiVersion": "crd.projectcalico.org/v1",
        "kind": "BGPPeer",
        "metadata": {"name": name, "labels": {NODE_LABEL: joining}},
        "spec": {"node": node, "peerIP": address, **system},
    }


def reflector_labels(network: Calico) -> dict[str, str] | None:
    """Return the labels by which BGPPeers select reflectors; None if no BGPPeer has such a selector."""
    for peer in network.peers:
        wanted = labels_for(peer.selector) if peer.selector else None
        if wanted:
            return wanted
    return None


def cluster_id(network: Calico) -> str:
    """Return the cluster ID that reflectors of this cluster have."""
    known = Counter(member.cluster_id for member in network.members if member.cluster_id)
    return known.most_common(1)[0][0] if known else FIRST_CLUSTER_ID
