"""Predict the drain of nodes whose replacements do not exist yet."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from scaler.clients.kube.released_pods import with_denials
from scaler.cloud.machines import has_label_of
from scaler.cloud.pool_tags import NAME_LABELS
from scaler.drain.check import read_workload
from scaler.drain.forecast import obstacles, surge
from scaler.drain.forecast.forecast import Forecast, forecast
from scaler.drain.forecast.obstacles import Cause
from scaler.drain.last_endpoints import EndpointReader, with_lost_endpoints
from scaler.model.pods import HOSTNAME
from scaler.model.state import Condition, Meta, Node, NodeSpec, NodeStatus

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.cloud.session import CloudSession
    from scaler.model.drain import Drain
    from scaler.model.pools import Pool
    from scaler.model.state import ClusterState

# The size of the new machines is not known: a step checks the room when they are there.
_UNLIMITED = "1Ei"
_ACK_ID = "node.alibabacloud.com/nodepool-id"
_MACHINE_TYPE_LABELS = ("node.kubernetes.io/instance-type", "beta.kubernetes.io/instance-type")
_FIX = "let the pods select a label that the new nodes have too, not the pool's name, its machine type or a node"


def _labels_of_new_node(pool: Pool, old: Node) -> dict[str, Sequence[str]]:
    """Return the labels that name ``pool`` or its machine types, with the values that ``old``'s successor may have."""
    labels: dict[str, Sequence[str]] = {}
    if not has_label_of(pool, old):
        labels |= dict.fromkeys((pool.label, *NAME_LABELS, _ACK_ID), (pool.value,))
    if pool.machine:
        labels |= dict.fromkeys(_MACHINE_TYPE_LABELS, pool.machine.replace(" ", "").split(","))
    return labels


def check_drain(
    session: CloudSession, state: ClusterState, leaving: Sequence[Node], drain: Drain, growing: Pool
) -> Forecast:
    """Return the forecast with a new node of the ``growing`` pool for each of ``leaving``; raises PreflightError."""
    names = {node.name for node in leaving}
    stand_ins = [_stand_in(node, _labels_of_new_node(growing, node)) for node in leaving]

    def predict(*, with_all_pods: bool) -> Forecast:
        workload = read_workload(session, state, None if with_all_pods else names)
        workload = with_denials(session.kube, workload, surge.candidates(workload, names, drain))
        pods = dict(workload.pods)
        pods.update((node.name, []) for node in stand_ins)
        workload = replace(workload, nodes=[*stand_ins, *workload.nodes], pods=pods)
        result = forecast(workload, names, drain)
        # A DaemonSet also runs on the new nodes, so its pods are no obstacle.
        lost = EndpointReader(session.kube).lost_with(workload, result.pods)
        return with_lost_endpoints(result, lost, drain)._replace(obstacles=result.obstacles)

    result = predict(with_all_pods=False) if names else Forecast()
    if not result.fits:
        result = predict(with_all_pods=True)
    # The stand-ins have unlimited room, so a pod that finds none selects other nodes.
    obstacles.refuse([replace(each, fix=_FIX) if each.cause == Cause.room else each for each in result.obstacles])
    pods_without_stand_ins = tuple(pod.model_copy(update={"room_on": ""}) for pod in result.pods)
    return result._replace(pods=pods_without_stand_ins)


def _stand_in(old: Node, allowed: Mapping[str, Sequence[str]]) -> Node:
    """Return an empty Node like ``old``, with unlimited room; some labels must have one of their ``allowed`` values."""
    name = f"the replacement of {old.name}"
    labels = old.metadata.labels | {HOSTNAME: name}
    for key, values in allowed.items():
        if key in labels and labels[key] not in values:
            labels[key] = values[0]
    # Controllers set these for the state of one node.
    taints = tuple(each for each in old.spec.taints if not each.key.startswith(("node.", "ToBeDeleted")))
    room = dict.fromkeys(("pods", *old.status.allocatable), _UNLIMITED)
    return Node(
        metadata=Meta(name=name, labels=labels),
        spec=NodeSpec(taints=taints),
        status=NodeStatus(allocatable=room, conditions=(Condition(type="Ready"),)),
    )
