"""Remove machines that a change has added, and that no plan could name."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud.steps import base, count_nodes
from scaler.cloud.steps.remove_instances import REMOVE_INSTANCES
from scaler.errors import StepError
from scaler.gateways import kube
from scaler.gateways.kube import resources
from scaler.steps.drain.drain_nodes import drain_in_parallel

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.model.pools import Pool
    from scaler.model.state import Node
    from scaler.steps.context import Failures


def discard(context: CloudContext, pool: Pool, machines: Mapping[str, Node | None]) -> None:
    """Drain and terminate ``machines``, given by their IDs with their Nodes, and lower the pool's size with them."""
    if not machines:
        return
    uids = {node.name: node.metadata.uid for node in machines.values() if node}
    names = {instance: node.name if node else instance for instance, node in machines.items()}
    context.say(f"terminating {', '.join(names.values())} of pool {pool.name}")
    drain_new_nodes(context, list(uids))
    failures = REMOVE_INSTANCES.terminate(context, base.must_find(context, pool.id), names)
    terminated = uids.keys() - failures.keys()
    count_nodes.report_terminated(context, terminated)
    left = kube.nodes(context.kube, terminated) if terminated else []
    context.kube.delete(resources.NODES, [node.name for node in left if node.metadata.uid == uids[node.name]])
    _must_succeed(failures)


def drain_new_nodes(context: CloudContext, names: Sequence[str]) -> None:
    """Cordon and drain nodes: they were schedulable from the start, so pods may run there."""
    context.kube.cordon(names)
    # Do not wait until the pods run elsewhere: they may have been pending for these nodes, and are pending again.
    _must_succeed(drain_in_parallel(context, names, replaced=False))


def _must_succeed(failures: Failures) -> None:
    if failures:
        raise StepError("; ".join(f"{name}: {why}" for name, why in failures.items()))
