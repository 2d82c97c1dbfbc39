"""Decide how the Nodes of restored data are brought in line with their hosts.

A restore sets only the data back. The hosts still agree with each other, so their state wins: no file on a host
changes, and a Node that contradicts its host is replaced.
"""

from __future__ import annotations

from enum import Enum, auto
from itertools import chain
from typing import TYPE_CHECKING, NamedTuple

from scaler.model.base import Value
from scaler.model.rejoin import free_cidrs, overlaps

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.model.state import Node


class RestoredNodes(Value):
    """The ``names`` of the nodes that a restore may change, and what the journals know about the cluster's past."""

    names: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()
    unfinished_runs: tuple[str, ...] = ()
    former_endpoints: tuple[str, ...] = ()


class Presence(Enum):
    """What is known of the node on a host."""

    INSTALLED = auto()
    # The host was read, and has no node.
    EMPTY = auto()
    # The host was not read, but its kubelet answers the API server.
    ANSWERING = auto()
    SILENT = auto()


class ObservedNode(NamedTuple):
    """A name with its Node in the restored data, and with the state of its host.

    A ``member`` is a master or a worker in the inventory. ``cidrs`` are the pod CIDRs that the host uses. An
    ``outdated`` Node cannot be kept, whatever its pod CIDRs are.
    """

    name: str
    node: Node | None
    presence: Presence
    member: bool
    removed: bool = False
    cidrs: Sequence[str] = ()
    outdated: bool = False

    @property
    def node_cidrs(self) -> tuple[str, ...]:
        """Return the pod CIDRs of the Node."""
        return self.node.spec.pod_cidrs if self.node else ()


class NodeRepair(NamedTuple):
    """Whether a Node is deleted, and whether one is created with ``cidrs``; a Node's pod CIDRs are immutable.

    With a ``conflict``, the host uses a pod CIDR that its Node cannot get.
    """

    delete: bool = False
    create: bool = False
    cidrs: tuple[str, ...] = ()
    conflict: bool = False


def plan_repairs(
    observed: Sequence[ObservedNode], masks: Mapping[str, int], reserved: Sequence[str]
) -> dict[str, NodeRepair]:
    """Return the repair for each name; none gives out a pod CIDR that another Node keeps, or a ``reserved`` one."""
    granted = {entry.name: entry.node_cidrs for entry in observed if _uses_cidrs_of_node(entry)}
    taken = list(chain(reserved, *granted.values()))
    moved: list[str] = []
    for entry in observed:
        if entry.member and entry.cidrs and entry.name not in granted:
            granted[entry.name] = free_cidrs(entry.cidrs, [*taken, *moved], masks)
            moved += granted[entry.name]
    return {entry.name: _plan_repair(entry, granted.get(entry.name, ()), moved) for entry in observed}


def _uses_cidrs_of_node(entry: ObservedNode) -> bool:
    if not entry.member:
        # A running node that the inventory lacks is never changed.
        return entry.presence in {Presence.INSTALLED, Presence.ANSWERING}
    if not entry.node_cidrs:
        # Not every cluster records pod CIDRs in its Nodes.
        return entry.node is not None and not entry.outdated
    for cidr in entry.node_cidrs:
        of_family = [used for used in entry.cidrs if (":" in used) == (":" in cidr)]
        if of_family and not overlaps(cidr, of_family[:1]):
            return False
    return bool(entry.cidrs)


def _plan_repair(entry: ObservedNode, granted: tuple[str, ...], moved: Sequence[str]) -> NodeRepair:
    collides = any(overlaps(cidr, moved) for cidr in entry.node_cidrs)
    if not entry.member:
        is_absent = entry.presence in {Presence.EMPTY, Presence.SILENT}
        return NodeRepair(delete=is_absent and (entry.removed or collides))
    if entry.presence is Presence.EMPTY:
        return NodeRepair(delete=collides)
    conflict = bool(entry.cidrs) and not granted and not _uses_cidrs_of_node(entry)
    cidrs = granted
    if not granted and not collides:
        cidrs = entry.node_cidrs
    if entry.node and not entry.outdated and cidrs == entry.node_cidrs:
        return NodeRepair(cidrs=cidrs, conflict=conflict)
    # A host that is off gets a Node too: its kubelet would register one without a cordon, and with another pod CIDR.
    return NodeRepair(delete=entry.node is not None, create=True, cidrs=cidrs, conflict=conflict)
