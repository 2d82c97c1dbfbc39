"""Delete what Calico keeps for a removed node: its BGPPeers, and the address blocks that only it used."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.clients.kube import ObjectChangedError
from scaler.clients.kube.resources import Resource
from scaler.model.findings import Finding
from scaler.network.cni.calico.objects import GROUP, ApiDatastore, peers
from scaler.network.cni.calico.peering import NODE_LABEL

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.kube import JsonObject, Kube
    from scaler.model.inventory import Host

BGP_PEERS = Resource(GROUP, "bgppeers")
_AFFINITIES = Resource(GROUP, "blockaffinities")
_BLOCKS = Resource(GROUP, "ipamblocks")
_HANDLES = Resource(GROUP, "ipamhandles")


def delete_peers(kube: Kube, hosts: Sequence[Host]) -> None:
    """Delete the BGPPeers of the nodes of ``hosts``, and those of other nodes to their addresses."""
    names, addresses = {host.name for host in hosts}, {host.address for host in hosts}
    found = [
        peer.name
        for peer in peers(ApiDatastore(kube))
        if peer.node in names
        or peer.labels.get(NODE_LABEL) in names
        or (peer.node and peer.address.partition(":")[0] in addresses)
    ]
    kube.delete(BGP_PEERS, found)


def created_peers(kube: Kube, name: str) -> list[str]:
    """Return the BGPPeers that a join of ``name`` created."""
    return [peer.name for peer in peers(ApiDatastore(kube)) if peer.labels.get(NODE_LABEL) == name]


def release_addresses(kube: Kube, names: Sequence[str]) -> dict[str, Finding]:
    """Delete the address blocks that only the removed nodes used; return why others stay, by node.

    calico-kube-controllers does the same while it runs, so a block may be deleted already. A block that another node
    has taken since then has another uid or resourceVersion, and stays.
    """
    affinities = [item for item in kube.get(_AFFINITIES) if item["spec"].get("node") in names]
    if not affinities:
        return {}
    blocks = {item["spec"]["cidr"]: item for item in kube.get(_BLOCKS)}
    kept: dict[str, list[str]] = {}
    for affinity in affinities:
        node, cidr = affinity["spec"]["node"], affinity["spec"]["cidr"]
        block = blocks.get(cidr)
        if block is not None and block["spec"].get("affinity") == f"host:{node}":
            others = sorted(_users(block) - {node})
            if others:
                kept.setdefault(node, []).append(
                    f"Calico's block {cidr} stays, since {', '.join(others)} has addresses out of it"
                )
                continue
            if not _delete_unchanged(kube, _BLOCKS, block):
                kept.setdefault(node, []).append(f"Calico's block {cidr} changed meanwhile and stays")
                continue
            _delete_handles(kube, block)
        _delete_unchanged(kube, _AFFINITIES, affinity)
    return {
        node: Finding.action("calico-block-left", "; ".join(reasons), fix="check it: calicoctl ipam check")
        for node, reasons in kept.items()
    }


def _attributes(block: JsonObject) -> list[dict[str, Any]]:
    """Return the attributes that an allocation of ``block`` refers to."""
    spec = block["spec"]
    used = {index for index in spec.get("allocations") or () if index is not None}
    return [each for at, each in enumerate(spec.get("attributes") or ()) if at in used]


def _users(block: JsonObject) -> set[str]:
    """Return the nodes that have an address from ``block``; an allocation that names no node does not count."""
    return {(each.get("secondary") or {}).get("node", "") for each in _attributes(block)} - {""}


def _delete_handles(kube: Kube, block: JsonObject) -> None:
    handles = {str(each.get("handle_id") or "").lower() for each in _attributes(block)} - {""}
    cidr = block["spec"]["cidr"]
    for handle in kube.get(_HANDLES, sorted(handles)) if handles else []:
        # A handle may have addresses from other blocks too.
        if set((handle["spec"].get("block") or {}).keys()) <= {cidr}:
            _delete_unchanged(kube, _HANDLES, handle)


def _delete_unchanged(kube: Kube, resource: Resource, manifest: JsonObject) -> bool:
    """Delete the object only in the version that was read; return whether it is deleted."""
    meta = manifest["metadata"]
    try:
        kube.delete(resource, [meta["name"]], preconditions={key: meta[key] for key in ("uid", "resourceVersion")})
    except ObjectChangedError:
        return False
    return True
