"""Count and choose free pod CIDRs in the cluster's pod network."""

from __future__ import annotations

import ipaddress
from typing import TYPE_CHECKING

from scaler.errors import PreflightError
from scaler.model.endpoints import by_family

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence


def count_free(pod_cidr: str, node_mask: int, used: Iterable[str]) -> int:
    """Return how many pod CIDRs for nodes are free in ``pod_cidr``.

    A ``used`` range of another size takes all pod CIDRs that it overlaps. One outside of ``pod_cidr``, or of another IP
    version, takes none.
    """
    network = ipaddress.ip_network(pod_cidr)
    size = 1 << (network.max_prefixlen - node_mask)
    first, count = int(network.network_address), 1 << (node_mask - network.prefixlen)
    taken: set[int] = set()
    for cidr in set(used):
        other = ipaddress.ip_network(cidr)
        if other.version == network.version:
            begin = int(other.network_address) - first
            last = begin + (1 << (other.max_prefixlen - other.prefixlen)) - 1
            taken.update(range(max(begin // size, 0), min(last // size + 1, count)))
    return count - len(taken)


def must_hold(pod_cidr: str, node_mask: int, used: Iterable[str], wanted: int) -> None:
    """Refuse to add ``wanted`` nodes if fewer pod CIDRs are free."""
    free = count_free(pod_cidr, node_mask, used)
    if free < wanted:
        raise PreflightError(
            f"pod network {pod_cidr} has {free} node ranges (/{node_mask}) left, {wanted} are needed",
            hint="add fewer nodes, or delete unused nodes (scaler kubectl -- get nodes)",
        )


def choose_pairs(
    node_masks: Mapping[str, int], known: Mapping[str, Sequence[str]], given: Mapping[str, Sequence[str]]
) -> dict[str, str]:
    """Choose each new node's pod CIDR in every pod network; a dual-stack node's two CIDRs are joined by a comma.

    ``node_masks`` has the prefix length of a node's CIDR for each pod network. See ``choose`` for the other arguments.
    """

    def in_family_of(network: str, cidrs: Mapping[str, Sequence[str]]) -> dict[str, str]:
        return {name: by_family([network], each)[network] for name, each in cidrs.items()}

    chosen = [
        choose(network, mask, in_family_of(network, known), in_family_of(network, given))
        for network, mask in node_masks.items()
    ]
    return {name: ",".join(each[name] for each in chosen) for name in given}


def choose(pod_cidr: str, node_mask: int, known: Mapping[str, str], given: Mapping[str, str]) -> dict[str, str]:
    """Return a pod CIDR for each new node: its Node's CIDR, else its node_pod_cidr, else the first free CIDR.

    ``known`` has the CIDR of each existing Node, and ``given`` the node_pod_cidr of each new node. An empty string
    stands for a CIDR that is unknown or not set.
    """
    network = ipaddress.ip_network(pod_cidr)
    used = {name: ipaddress.ip_network(cidr) for name, cidr in known.items() if cidr}
    unknown = known.keys() - used.keys() - given.keys()
    for name in sorted(given.keys() - used.keys(), key=lambda each: (not given[each], each)):
        hint = f"set node_pod_cidr of {name} to a free part of {pod_cidr}; nothing was changed"
        if unknown and not given[name]:
            raise PreflightError(
                f"the cluster allocates no pod CIDRs, and the CIDRs of {', '.join(sorted(unknown))} are unknown",
                hint=hint,
            )
        try:
            parts = [ipaddress.ip_network(given[name])] if given[name] else network.subnets(new_prefix=node_mask)
            used[name] = next(p for p in parts if p.overlaps(network) and not any(map(p.overlaps, used.values())))
        except ValueError, StopIteration:
            what = f"node_pod_cidr {given[name]} is not a" if given[name] else "there is no"
            raise PreflightError(f"{name}: {what} free part of the pod network", hint=hint) from None
    return {name: str(used[name]) for name in given}
