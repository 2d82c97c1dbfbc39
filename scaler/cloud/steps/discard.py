"""Remove new machines that failed their tests or are surplus; they did not exist when the plan was made."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from scaler.cloud import losses
from scaler.cloud.servers import kept
from scaler.cloud.steps import base, count_nodes, drains
from scaler.cloud.steps.removal import delete_nodes, raise_failures, remove_machines
from scaler.drain.steps.drain_nodes import drain_in_parallel
from scaler.drain.traffic import traffic
from scaler.drain.traffic.end_daemons import END_DAEMON_PODS
from scaler.errors import StepError
from scaler.model.findings import as_error
from scaler.model.plans.plan import RecordedIdentity
from scaler.model.plans.pool_plan import PoolUnit

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.model.pools import Pool
    from scaler.model.state import Node


def discard(context: CloudContext, pool: Pool, machines: Mapping[str, Node | None]) -> None:
    """Drain and terminate ``machines``, given by their IDs with their Nodes, and lower the pool's size with them."""
    if not machines:
        return
    nodes = [node for node in machines.values() if node]
    names = {instance: node.name if node else instance for instance, node in machines.items()}
    # This fails before the drain if the origin of a machine is in doubt.
    instances = [each for each in context.cloud.instances(pool) if each.id in machines]
    kept.to_keep(context.cloud, context.kube, context.plan.wants, instances)
    context.say(f"terminating {', '.join(names.values())} of pool {pool.name}")
    drain_new_nodes(context, nodes)
    failures = remove_machines(context, base.must_find(context, pool.id), names)
    terminated = {node.name for node in nodes} - failures.keys()
    count_nodes.report_terminated(context, terminated)
    delete_nodes(as_if_planned(context, nodes), sorted(terminated))
    drains.notify(context, "after-remove", sorted(terminated))
    raise_failures(failures)


def drain_new_nodes(context: CloudContext, nodes: Sequence[Node]) -> None:
    """Take ``nodes`` out of service as a plan would: they had pods and traffic from the start.

    Raises StepError if a node has something to lose, which the options of the plan do not accept.
    """
    if not nodes:
        return
    names = [node.name for node in nodes]
    units = [PoolUnit(name=name, what="node") for name in names]
    planned = as_if_planned(context, nodes)
    at_risk = losses.on_nodes(context.kube, names, context.plan.drain)
    context.kube.cordon(names)
    if at_risk:
        raise as_error(at_risk, StepError)
    traffic.wait_for_started_nodes(context)
    raise_failures(drains.BEFORE_DRAIN.apply(planned, units))
    raise_failures(traffic.STOP_TRAFFIC.apply(planned, units))
    # Do not wait until the pods run elsewhere: they may have been pending for these nodes, and are pending again.
    raise_failures(drain_in_parallel(context, names, replaced=False))
    drains.notify(context, "after-drain", names)
    raise_failures(END_DAEMON_PODS.apply(planned, units))


def as_if_planned(context: CloudContext, nodes: Sequence[Node]) -> CloudContext:
    """Return the context with a plan that knows ``nodes``: steps leave all other Nodes alone."""
    identities = {node.name: RecordedIdentity(uid=node.metadata.uid) for node in nodes}
    return replace(context, plan=context.plan.model_copy(update={"identities": identities}))
