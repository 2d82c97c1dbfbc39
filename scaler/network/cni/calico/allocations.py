"""Read which addresses Calico has allocated, and to whom."""

from __future__ import annotations

from ipaddress import ip_network
from typing import TYPE_CHECKING

from scaler.network.address_records import AddressRecords
from scaler.network.cni.calico import objects

if TYPE_CHECKING:
    from collections.abc import Mapping


def read(store: objects.Datastore) -> AddressRecords | None:
    """Return the allocations; None without any block, since another plugin then allocates the addresses."""
    blocks = store.blocks()
    if not blocks:
        return None
    owners = {}
    for block in blocks:
        network = ip_network(block["cidr"])
        # Each address of the block has the index of its attributes, or null if it is free.
        for offset, index in enumerate(block.get("allocations") or ()):
            if index is not None:
                owners[str(network[offset])] = _owner(block["attributes"][index].get("secondary") or {})
    pools = (*objects.pools(store), *objects.pools(store, ipv6=True))
    return AddressRecords([pool.cidr for pool in pools], owners)


def _owner(attributes: Mapping[str, str]) -> str:
    if "pod" in attributes:
        return f"{attributes.get('namespace', '')}/{attributes['pod']}"
    # The address of a tunnel has a type; old releases recorded nothing for pods.
    return attributes.get("type", "")
