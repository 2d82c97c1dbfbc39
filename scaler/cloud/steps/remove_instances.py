"""Remove the machines that the plan names, with their Nodes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud.steps import base, drains, late_nodes
from scaler.cloud.steps.discard import as_if_planned
from scaler.cloud.steps.removal import TERMINATING, delete_nodes, remove_machines
from scaler.errors import ScalerError, StepError
from scaler.model.plans.step import Step

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.model.plans.pool_plan import NodeMachine, PoolPlan, PoolUnit
    from scaler.model.plans.step import Failures
    from scaler.model.state import Node


class PoolInstancesRemoved(Step):
    """Ensure that the machines and their Nodes are removed, and that each pool has the size that remains."""

    name = "pool_instances_removed"
    title = "Remove instances"
    phase = "Remove"
    words = "terminate the instance"
    commits = "the termination of its instance was requested and cannot be cancelled"

    def describe(self, plan: PoolPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        machines = [_describe(name, machine, plan.wants.kept) for name, machine in plan.wants.machines.items()]
        sizes = [f"Pool {plan.wants.name_of(pool)} then has {size} nodes." for pool, size in plan.wants.sizes.items()]
        return [*machines, *sizes]

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Remove the machines, and drain those first that have joined the cluster after the plan was made."""
        late = late_nodes.find(context, hosts)
        # The other machines go first: more of them could join during the drain.
        failures = _remove(context, [host.name for host in hosts if host.name not in late])
        if late:
            failures |= _drain_and_remove(context, late)
        return failures

    def undo(self, context: CloudContext, host: PoolUnit) -> None:
        """Allow the engine to uncordon the Node if the cloud refused the termination.

        Raises StepError if the Node's machine is being terminated, or may be.
        """
        if host.name in context[TERMINATING]:
            raise StepError("the termination of its instance was requested and may be in progress")


def _remove(context: CloudContext, names: Sequence[str]) -> Failures:
    """Remove the machines, pool by pool; a machine that no longer exists is not an error."""
    failures: Failures = {}
    machines = {name: context.plan.wants.machines[name] for name in names}
    context[TERMINATING] |= {name for name, machine in machines.items() if machine.terminating}
    for pool_id in dict.fromkeys(machine.pool for machine in machines.values()):
        of_pool = {machine.instance: name for name, machine in machines.items() if machine.pool == pool_id}
        failures |= remove_machines(context, base.must_find(context, pool_id), of_pool)
    delete_nodes(context, [name for name in machines if name not in failures])
    return failures


def _drain_and_remove(context: CloudContext, late: Mapping[str, Node]) -> Failures:
    """Remove machines whose Nodes the plan does not know; ``late`` has them by the machine's name in the plan."""
    nodes = list(late.values())
    try:
        late_nodes.drain(context, nodes)
        failures = _remove(context, list(late))
    except ScalerError:
        late_nodes.put_back_staying(context, late)
        raise
    removed = [node.name for name, node in late.items() if name not in failures]
    delete_nodes(as_if_planned(context, nodes), removed)
    drains.notify(context, "after-remove", removed)
    late_nodes.put_back_staying(context, late)
    return failures


def _describe(name: str, machine: NodeMachine, is_kept: Mapping[str, bool]) -> str:
    if is_kept.get(machine.instance):
        return f"Remove instance {machine.instance} of {name} from the cluster, and keep it."
    if machine.terminating:
        return f"Wait until instance {machine.instance} of {name} is terminated."
    if machine.prepaid:
        return f"Remove instance {machine.instance} of {name} from the cluster. It is prepaid and keeps running."
    return f"Terminate instance {machine.instance} of {name}." if machine.instance else f"Delete the Node {name}."


REMOVE_INSTANCES = PoolInstancesRemoved()
