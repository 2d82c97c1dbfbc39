"""What a join does differently on a host that runs as a node of the cluster already."""

from __future__ import annotations

from ipaddress import ip_network
from typing import TYPE_CHECKING

from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

# On the Node of an unfinished rejoin: its state before, which a rollback restores.
BEFORE_ANNOTATION = "scaler.dev/before-join"
# The run in which a Node joins; it is removed when the join is complete.
RUN_ANNOTATION = "scaler.dev/joining-in-run"
ABSENT, CORDONED, SCHEDULABLE = "absent", "cordoned", "schedulable"


class Rejoin(Value):
    """How one host joins again.

    ``kept_cidrs`` are the host's pod CIDRs that its new Node gets. If it ``keeps_files``, scaler has no files for the
    host, and only restarts its kubelet. If it ``moves_kubelet``, the kubelet gets another API endpoint.
    """

    kept_cidrs: tuple[str, ...] = ()
    resets_pod_network: bool = False
    keeps_files: bool = False
    moves_kubelet: bool = False
    stays_cordoned: bool = False


def overlaps(address: str, cidrs: Iterable[str]) -> bool:
    """Return whether an address, or a CIDR, has an address in common with one of ``cidrs``."""
    network = ip_network(address, strict=False)
    return any(network.overlaps(ip_network(cidr, strict=False)) for cidr in cidrs)


def is_stray(address: str, node_cidrs: Sequence[str], pod_networks: Iterable[str]) -> bool:
    """Return whether an address, or a CIDR, is in the pod network, but outside a Node's pod CIDR of its family."""
    of_family = [cidr for cidr in node_cidrs if (":" in cidr) == (":" in address)]
    return bool(of_family) and overlaps(address, pod_networks) and not overlaps(address, of_family)


def free_cidrs(used: Sequence[str], taken: Sequence[str], masks: Mapping[str, int]) -> tuple[str, ...]:
    """Return one of the ``used`` CIDRs for each pod network; none, unless all of them can be given to a Node."""
    free = []
    for network, mask in masks.items():
        cidr = next((each for each in used if overlaps(each, [network])), "")
        if not cidr or ip_network(cidr, strict=False).prefixlen != mask or overlaps(cidr, taken):
            return ()
        free.append(cidr)
    return tuple(free)
