"""Terminate exactly the machines of the given Nodes, and lower the pool's size with them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud.steps import base
from scaler.errors import AmbiguousError, ConflictError, StepError
from scaler.gateways.kube import nodes
from scaler.model.pools import Operation
from scaler.steps.host_identity import is_same

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.model.pools import Instance, Pool
    from scaler.plan.pool_plan import PoolPlan, Unit
    from scaler.steps.context import Failures


class PoolInstancesRemoved:
    """Ensure that the machines and their Nodes are removed, and that each pool has the size that remains."""

    title = "Terminate instances"
    commits = "the termination of its instance was requested and cannot be cancelled"

    def describe(self, plan: PoolPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        machines = [f"{name}: {m.instance or 'its instance is terminated'}" for name, m in plan.wants.machines.items()]
        sizes = [f"the size of pool {pool} is {size} then" for pool, size in plan.wants.sizes.items()]
        return ["end its machine for good", *machines, *sizes]

    def apply(self, context: CloudContext, hosts: Sequence[Unit]) -> Failures:
        """Terminate the machines, pool by pool; a machine that no longer exists is not an error."""
        failures: Failures = {}
        machines = context.plan.wants.machines
        for pool_id in dict.fromkeys(machines[host.name].pool for host in hosts):
            theirs = {machines[h.name].instance: h.name for h in hosts if machines[h.name].pool == pool_id}
            failures |= self.end(context, base.must_find(context, pool_id), theirs)
        gone = [host.name for host in hosts if host.name not in failures]
        # The cloud's controller also deletes Nodes without a machine, but some minutes later.
        left = [node.name for node in nodes(context.kube, gone) if is_same(context.plan, node)] if gone else []
        context.kube.delete("nodes", left)
        return failures

    def undo(self, context: CloudContext, host: Unit) -> None:
        """Allow the engine to uncordon the Node if the cloud refused the termination.

        Raises StepError if the Node's machine is being terminated, or may be.
        """
        if host.name in context.ending:
            raise StepError("the termination of its instance was requested and may be in progress")

    def end(self, context: CloudContext, pool: Pool, machines: Mapping[str, str]) -> Failures:
        """Terminate ``machines`` (Node names by instance ID), and lower the pool's size with them."""
        there = [each for each in context.cloud.instances(pool) if each.id in machines]
        going = [each for each in there if each.state != "leaving"]
        names = {machines[each.id] for each in there}
        try:
            operation = self._request_removal(context, pool, going)
        except AmbiguousError:
            context.ending |= names
            raise
        if operation is None and there:
            operation = self._without_response(context, pool, [each.id for each in there])
        failures: Failures = {}
        if operation is not None:
            context.ending |= names
            progress = base.watched(context, base.requested(context, operation), f"pool {pool.name}")
            refused = {t.what: t.sentence for t in (*operation.troubles, *progress.troubles) if t.what in machines}
            failures = {machines[instance]: why for instance, why in refused.items()}
            unknown = {t.what for t in operation.troubles if t.code == AmbiguousError.kind}
            context.ending -= {machines[instance] for instance in refused if instance not in unknown}
            if not refused:
                base.must_succeed(progress, operation, f"pool {pool.name}")
        ended = sum(each.id in machines and machines[each.id] not in failures for each in going)
        self._lower(context, pool, pool.target - ended)
        return failures

    def _request_removal(self, context: CloudContext, pool: Pool, going: Sequence[Instance]) -> Operation | None:
        if not going:
            return None
        names = [each.id for each in going]
        base.intend(context, f"remove-instances {pool.id} {' '.join(names)}")
        try:
            return context.cloud.remove_instances(pool, going)
        except AmbiguousError as e:
            # Never repeat the request: a machine that is still there may belong to another Node by then.
            now = base.must_find(context, pool.id)
            seen = {each.id: each.state for each in context.cloud.instances(now)}
            still = [name for name in names if seen.get(name, "leaving") != "leaving"]
            at_work = now.state == "changing" or now.target <= pool.target - len(names)
            if still and not at_work:
                raise AmbiguousError(
                    f"{e.message}; still there: {', '.join(still)}", hint="run the same command again"
                ) from e
            return self._without_response(context, pool, names)

    def _without_response(self, context: CloudContext, pool: Pool, names: Sequence[str]) -> Operation:
        """Return an operation for machines that are terminated by a request whose response was lost."""
        return Operation(change="remove-instances", pool=pool.id, instances=tuple(names), started=context.clock.now())

    def _lower(self, context: CloudContext, pool: Pool, size: int) -> None:
        """Request ``size`` if the removal has not lowered the target, so that no replacements start.

        Raises ConflictError if replacements have started: the cloud would choose which machines to terminate.
        """
        now = base.must_find(context, pool.id)
        if not size < now.target <= pool.target:
            # The size was lowered, or someone has requested a larger one.
            return
        if len(base.alive(context, now)) > size:
            if context.plan.wants.autoscaler == "keep":
                return
            raise ConflictError(
                f"pool {pool.name}: the instances are terminated, and others start in their place: "
                f"the target is {now.target}",
                hint=f"remove the newest: scaler scale --pool {pool.name} --to {size}",
            )
        base.intend(context, f"set-size {pool.id} {size}")
        operation = base.requested(context, base.sized_surely(context, now, size))
        what = f"pool {pool.name} to {size}"
        base.must_succeed(base.watched(context, operation, what), operation, what)


REMOVE_INSTANCES = PoolInstancesRemoved()
