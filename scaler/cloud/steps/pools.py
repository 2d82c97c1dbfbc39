"""Create and delete pools, and set their min and max size."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.cloud.machines import counted, names_of, nodes_of, not_leaving, subscriptions_to_cancel
from scaler.cloud.servers import kept
from scaler.cloud.steps import base, late_nodes, sending
from scaler.cloud.steps.removal import TERMINATING, delete_nodes, keep_machines, raise_failures
from scaler.cloud.steps.wait_for_nodes import SIZE_OPERATION, SIZE_PROGRESS
from scaler.drain.steps.drain_nodes import keep_drained
from scaler.engine.host_identity import is_same
from scaler.errors import AmbiguousError, ConflictError, ScalerError, StepError
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo, Step, Tag
from scaler.model.pools import Autoscaling, Operation

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.model.plans.pool_plan import PoolPlan, PoolUnit
    from scaler.model.plans.step import Failures
    from scaler.model.pools import Instance, Pool
    from scaler.model.state import Node


class PoolCreated(NoUndo):
    """Ensure that a pool of that name exists."""

    name = "pool_created"
    title = "Create the node pool"
    phase = "Create"
    words = "the pool"
    commits = "the pool was created; delete it: scaler pool delete POOL"

    def describe(self, plan: PoolPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        differences = plan.wants.spec.differences if plan.wants.spec else ""
        own = f", {differences}," if differences else ""
        like = plan.wants.name_of(plan.wants.pool)
        return [f"Create the pool with the settings of pool {like}{own} and {plan.wants.size} nodes."]

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Create the pool, unless one of that name exists; never repeat a request whose outcome is unknown."""
        name = hosts[0].name
        spec = context.plan.wants.spec
        if spec is None:
            raise ScalerError("the plan has no pool to create")

        def started() -> Operation | None:
            pool = base.find_by_name(context, name)
            if pool is None:
                return None
            return Operation(change="create", pool=pool.id, target=spec.size, started=context.clock.now())

        operation = started()
        if operation is None:
            like = base.must_find(context, context.plan.wants.pool)
            base.note_intent(context, f"create {name}")
            operation = sending.write_once(
                context, like, lambda now: context.cloud.create_like(now, spec), started, resend=False
            )
        progress = base.wait_for_end(context, operation, f"pool {name}")
        context[SIZE_OPERATION] = operation
        context[SIZE_PROGRESS] = progress
        if progress.state == "failed":
            base.must_succeed(progress, operation, f"pool {name}")
        return {}


CREATE_POOL = PoolCreated()


class PoolDeleted(Step):
    """Ensure that the pool no longer exists."""

    name = "pool_deleted"
    title = "Delete the node pool"
    phase = "Remove"
    words = "delete the pool with its machines"
    tags = (Tag.DELETES_POOL, Tag.ENDS_UNDRAINED)
    commits = "its deletion was requested and cannot be cancelled"

    def describe(self, plan: PoolPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        if any(plan.wants.kept.values()):
            return ["Remove the kept machines from the pool. Delete the pool and terminate its other machines."]
        count = "last" if plan.wants.replacement else plan.wants.before
        return [f"Delete the pool and terminate its {count} machines."]

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Delete the pool; a pool that no longer exists is not an error."""
        pool = context.cloud.pool(context.plan.wants.pool)
        if pool is None:
            return {}
        instances = context.cloud.instances(pool)
        kept_ids: set[str] = set()
        late: dict[str, Node] = {}
        if pool.state != "deleting":
            kept_ids = kept.to_keep(context.cloud, context.kube, context.plan.wants, instances)
            late = _undrained_nodes(context, pool, instances)
        names = [*late, *(host.name for host in hosts)]
        try:
            if late:
                late_nodes.drain(context, list(late.values()))
            if pool.state != "deleting":
                raise_failures(keep_drained(context, names))
            _take_out_kept(context, pool, [each for each in instances if each.id in kept_ids])
            operation = _request_deletion(context, pool, set(names))
        except ScalerError:
            late_nodes.put_back_staying(context, late)
            raise
        context.warn(*subscriptions_to_cancel(each for each in instances if each.id not in kept_ids))
        base.wait_for_success(context, operation, f"pool {pool.name}")
        delete_nodes(context, [host.name for host in hosts if host.what == "node"])
        return {}

    def undo(self, context: CloudContext, host: PoolUnit) -> None:
        """Allow the engine to uncordon the Node if the cloud refused the deletion.

        Raises StepError if the Node's machine is being terminated, or may be.
        """
        if host.name in context[TERMINATING]:
            raise StepError("the deletion of its pool was requested and may be in progress")


def _request_deletion(context: CloudContext, pool: Pool, names: set[str]) -> Operation:
    """Send the request, unless the cloud deletes ``pool`` already; the nodes ``names`` are not uncordoned after it."""
    without_id = Operation(change="delete", pool=pool.id, target=0, started=context.clock.now())

    def started() -> Operation | None:
        now = context.cloud.pool(pool.id)
        return without_id if now is None or now.state == "deleting" else None

    base.note_intent(context, f"delete {pool.id}")
    try:
        operation = started() or sending.write_once(context, pool, context.cloud.delete, started, resend=True)
    except AmbiguousError:
        context[TERMINATING] |= names
        raise
    context[TERMINATING] |= names
    return operation


def _take_out_kept(context: CloudContext, pool: Pool, leaving: Sequence[Instance]) -> None:
    """Remove the machines that must outlive the drained pool; raises StepError if one stays in it."""
    if not leaving:
        return
    names = names_of(leaving, kube.nodes(context.kube))
    pool = SET_AUTOSCALING.allow_size(context, pool, max(pool.target - len(counted(leaving)), 0))
    if failures := keep_machines(context, pool, leaving, names):
        reasons = "; ".join(f"{name}: {why}" for name, why in failures.items())
        raise StepError(f"pool {pool.name} still has servers that must be kept: {reasons}")


def _undrained_nodes(context: CloudContext, pool: Pool, instances: Sequence[Instance]) -> dict[str, Node]:
    """Return the pool's Nodes that joined after planning, by name; a replacement has no new nodes for their pods."""
    nodes = nodes_of(not_leaving(instances), kube.nodes(context.kube)).values()
    joined = {node.name: node for node in nodes if not is_same(context.plan, node)}
    if joined and context.plan.wants.replacement and not context.plan.rolls_back:
        raise ConflictError(f"pool {pool.name} has new nodes, which are not drained: {', '.join(joined)}")
    return joined


DELETE_POOL = PoolDeleted()


class PoolAutoscalingSet(NoUndo):
    """Ensure that the pool has the wanted min and max size, and that its autoscaler is on or off as planned."""

    name = "pool_autoscaling_set"
    title = "Set autoscaling limits"
    phase = "Reconfigure"
    words = "set autoscaling"
    tags = (Tag.ACTS_ELSEWHERE,)

    def describe(self, plan: PoolPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        wanted = plan.wants.autoscaling
        if wanted is None:
            return []
        limits = f"min {wanted.min} and max {wanted.max}"
        if wanted.on:
            return [f"Turn the autoscaler on, with {limits}."]
        if plan.wants.autoscaler == "disable":
            return [f"Turn the autoscaler off. Set {limits} if the cloud has limits without an autoscaler."]
        return [f"Set {limits}. This cloud does not report whether an autoscaler resizes the pool."]

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Set min and max size and the autoscaler, unless they are set already."""
        del hosts
        wants = context.plan.wants
        if wants.autoscaling is None:
            raise ScalerError("the plan has no autoscaling limits")
        pool = base.pool_of_plan(context)
        wanted = wants.autoscaling
        # Some machines may have stayed, or joined. The max includes them: a lower one would terminate machines.
        if context.plan.removes_from and wants.limits:
            wanted = wanted.including(pool.target)
        elif context.plan.removes_from and wanted.on:
            wanted = Autoscaling(on=True, min=pool.target, max=pool.target)
        if wanted != wants.autoscaling:
            message = f"pool {pool.name} still has {pool.target} nodes, so it gets {wanted.display_name}"
            fix = f"scaler scale --pool {pool.name} --min {wants.autoscaling.min} --max {wants.autoscaling.max}"
            context.warn(Finding.unmet("limits-not-set", message, fix=fix))
        self.set_limits(context, pool, wanted)
        return {}

    def allow_size(self, context: CloudContext, pool: Pool, size: int) -> Pool:
        """Lower the pool's min to ``size`` for a rollback, if it is higher; return the pool as it is then."""
        if pool.limits is None or pool.limits.min <= size:
            return pool
        self.set_limits(context, pool, pool.limits.including(size))
        if not context.plan.has_step(Tag.DELETES_POOL):
            message = f"pool {pool.name} goes back to {size} nodes, so it now has min {size}"
            fix = f"to raise it again: scaler scale --pool {pool.name} --min {pool.limits.min}"
            context.warn(Finding.action("min-lowered", message, fix=fix))
        return base.must_find(context, pool.id)

    def set_limits(self, context: CloudContext, pool: Pool, wanted: Autoscaling) -> None:
        """Give ``pool`` the limits ``wanted``; raises ConflictError if the cloud would terminate machines for them."""
        if pool.has(wanted):
            return
        lowers_size = pool.target > wanted.max and not context.plan.wants.provider_picks
        if lowers_size and len(base.active_instances(context, pool)) > wanted.max:
            raise ConflictError(
                f"pool {pool.name} has {pool.target} nodes now: with max {wanted.max} the cloud would terminate some",
                hint=base.CHANGED_MEANWHILE,
            )

        def started() -> Operation | None:
            now = base.must_find(context, pool.id)
            without_id = Operation(change="set-autoscaling", pool=pool.id, started=context.clock.now())
            return without_id if now.has(wanted) else None

        base.note_intent(context, f"set-autoscaling {pool.id} {wanted.min} {wanted.max} {wanted.on}")
        operation = sending.write_once(
            context, pool, lambda now: context.cloud.set_autoscaling(now, wanted), started, resend=True
        )
        base.wait_for_success(context, operation, f"limits of pool {pool.name}")


SET_AUTOSCALING = PoolAutoscalingSet()


class PoolLimitsPrepared(NoUndo):
    """Ensure that the pool's min and max allow its new size; a later step sets the requested ones."""

    name = "pool_limits_prepared"
    title = "Prepare autoscaling limits"
    phase = "Prepare"
    words = "let min and max allow the new size"
    tags = (Tag.ACTS_ELSEWHERE,)
    description = ("Change min or max as far as the new size needs it.",)

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Set limits with which the cloud terminates no machine."""
        del hosts
        wants = context.plan.wants
        pool = base.pool_of_plan(context)
        if wants.size is None:
            limits = pool.limits_for(wants.sizes[pool.id])
        else:
            limits = pool.limits_for(wants.size, wants.autoscaling)
        if limits:
            SET_AUTOSCALING.set_limits(context, pool, limits)
        return {}


PREPARE_LIMITS = PoolLimitsPrepared()
