"""Drain a machine that had no Node when its removal was planned, and has joined the cluster since."""

from __future__ import annotations

from dataclasses import replace
from itertools import chain
from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.clients.kube import pods
from scaler.cloud.machines import nodes_of
from scaler.cloud.steps import base, drains
from scaler.cloud.steps.discard import drain_new_nodes
from scaler.cloud.steps.removal import TERMINATING
from scaler.drain.forecast.fates import classify_pods, operated_kinds
from scaler.engine.host_identity import LEAVING_ANNOTATION
from scaler.model.plans.pods import Fate
from scaler.model.workload import Workload

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.model.plans.pool_plan import PoolUnit
    from scaler.model.state import Node


def find(context: CloudContext, hosts: Sequence[PoolUnit]) -> dict[str, Node]:
    """Return the Nodes that the plan does not know, by the name that their machine has in the plan."""
    machines = context.plan.wants.machines
    without_node = [host.name for host in hosts if host.name not in context.plan.identities]
    name_by_id = {machines[name].instance: name for name in without_node if not machines[name].terminating}
    node_by_id: dict[str, Node] = {}
    for pool_id in {machines[name].pool for name in name_by_id.values()}:
        pool = base.must_find(context, pool_id)
        instances = [each for each in context.cloud.instances(pool) if each.id in name_by_id]
        node_by_id |= nodes_of(instances, base.pool_nodes(context, pool))
    return {name_by_id[instance_id]: node for instance_id, node in node_by_id.items()}


def drain(context: CloudContext, nodes: Sequence[Node]) -> None:
    """Mark ``nodes`` as leaving in this run, and drain them."""
    context.announce(f"draining {', '.join(node.name for node in nodes)}, which joined after the plan was made")
    schedulable = [node.name for node in nodes if not node.spec.unschedulable]
    context.kube.annotate(schedulable, {LEAVING_ANNOTATION: context.run})
    drain_new_nodes(_with_operated_pods(context, nodes), nodes)


def _with_operated_pods(context: CloudContext, nodes: Sequence[Node]) -> CloudContext:
    """Add the pods that an operator keeps by a budget to the plan: it may delete that budget after the cordon."""
    their_pods = list(chain.from_iterable(pods.on_node(context.kube, node.name) for node in nodes))
    kinds = operated_kinds(Workload((), {}, budgets=pods.budgets(context.kube)), their_pods)
    operated = [pod for pod in classify_pods(their_pods, {}, operated=kinds) if pod.fate is Fate.operated]
    return replace(context, plan=context.plan.model_copy(update={"pods": (*context.plan.pods, *operated)}))


def put_back_staying(context: CloudContext, late: Mapping[str, Node]) -> None:
    """Return the ``late`` Nodes to service whose machines are not being terminated."""
    if staying := [node.name for name, node in late.items() if name not in context[TERMINATING]]:
        drains.put_back(context, kube.nodes(context.kube, staying), uncordon=True)
