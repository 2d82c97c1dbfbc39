"""Decide which labels and taints a new node inherits from the node that it replaces."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.pods import HOSTNAME
from scaler.model.state import Condition, Meta, Node, NodeSpec, NodeStatus
from scaler.nodes.marks import as_marks

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.model.inventory import Cluster, Host
    from scaler.model.node_marks import Marks
    from scaler.model.pods import Pod
    from scaler.model.state import ClusterState, Taint

# The size of a node is not known before it has joined.
_UNLIMITED = "1Ei"


def inventory_marks(cluster: Cluster, host: Host) -> Marks:
    """Return the labels and taints of the host's pool and failure domain."""
    return as_marks(cluster.carried_by(host))


def suspect_taints(cluster: Cluster, state: ClusterState, old: Host, pods: Sequence[Pod], marks: Marks) -> list[Taint]:
    """Return the taints in ``marks`` that may have been set because the node ``old`` is faulty.

    A taint is not suspect if the inventory gives it to ``old``, if one of ``pods`` tolerates its key, if all other
    Ready nodes of the pool have it, or if its effect is PreferNoSchedule.
    """
    keys = {taint.key for taint in inventory_marks(cluster, old).taints}
    keys |= {each.key for pod in pods for each in pod.spec.tolerations}
    others = {host.name for host in cluster.working(old.pool)} - {old.name}
    peers = [node for node in state.nodes if node.name in others and node.ready]
    taints = (each for each in marks.taints if each.key not in keys and each.effect != "PreferNoSchedule")
    return [taint for taint in taints if not peers or any(taint not in node.spec.taints for node in peers)]


def expected_node(name: str, old: Node, marks: Marks, left_out: Collection[str]) -> Node:
    """Predict the Node ``name`` that replaces ``old``, with unlimited resources.

    The Node has the labels of ``old`` except the keys in ``left_out``, plus the labels and taints in ``marks``.
    """
    labels = {k: name if v == old.name else v for k, v in old.metadata.labels.items() if k not in left_out}
    room = dict.fromkeys(("pods", *old.status.allocatable), _UNLIMITED)
    return Node(
        metadata=Meta(name=name, labels=labels | marks.labels | {HOSTNAME: name}),
        spec=NodeSpec(taints=marks.taints),
        status=NodeStatus(allocatable=room, conditions=(Condition(type="Ready"),)),
    )
