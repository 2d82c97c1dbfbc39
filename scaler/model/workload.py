"""What runs in a cluster, as far as a drain depends on it."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING

from scaler.model.resources import Resources, Room

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.model.batch_jobs import BatchJob
    from scaler.model.budgets import Budget
    from scaler.model.pods import Pod
    from scaler.model.state import Node
    from scaler.model.volumes import PersistentVolume

# What a kubelet reports unless it is configured otherwise.
_DEFAULTS = {"pods": "110"}


@dataclass(frozen=True)
class Workload:
    """All Nodes, and the ``pods`` of those nodes that were read, by the node's name.

    ``masters`` are the names of masters, whether or not their Nodes have the role.
    """

    nodes: Sequence[Node]
    pods: Mapping[str, Sequence[Pod]]
    volumes: Sequence[PersistentVolume] = ()
    budgets: Sequence[Budget] = ()
    jobs: Sequence[BatchJob] = ()
    masters: frozenset[str] = frozenset()

    @cached_property
    def by_name(self) -> dict[str, Node]:
        """The Nodes by their names."""
        return {node.name: node for node in self.nodes}

    @cached_property
    def by_claim(self) -> dict[str, PersistentVolume]:
        """The bound volumes that not all nodes can use, by NAMESPACE/NAME of their claims."""
        return {volume.claim: volume for volume in self.volumes if volume.claim and volume.spec.nodes}

    @cached_property
    def _free(self) -> dict[str, Room]:
        return {}

    def free(self, node: Node) -> Room:
        """Return what is free on ``node`` for a pod that may preempt placeholders; do not change the result."""
        if node.name not in self._free:
            room = Room(Resources.of(_DEFAULTS | node.status.allocatable))
            for pod in self.pods[node.name]:
                if not (pod.finished or pod.placeholder or pod.metadata.deleted):
                    room.add(pod.requests, -1)
            self._free[node.name] = room
        return self._free[node.name]
