"""Create and delete pools, and set their min and max size."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud.steps import base
from scaler.errors import AmbiguousError, ConflictError, ScalerError, StepError
from scaler.model.pools import Autoscaling, Operation
from scaler.steps.context import Irreversible

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.plan.pool_plan import PoolPlan, Unit
    from scaler.steps.context import Failures


class PoolCreated(Irreversible):
    """Ensure that a pool of that name exists."""

    title = "Create the node pool"
    commits = "the pool was created; delete it: scaler pool delete POOL"

    def describe(self, plan: PoolPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        return [f"make it with everything that pool {plan.wants.pool} has, and {plan.wants.size} nodes"]

    def apply(self, context: CloudContext, hosts: Sequence[Unit]) -> Failures:
        """Create the pool, unless one of that name exists; never repeat a request whose outcome is unknown."""
        wants, name = context.plan.wants, hosts[0].name
        spec = wants.spec
        if spec is None:
            raise ScalerError("the plan has no pool to make")

        def there() -> Operation | None:
            pool = base.by_name(context, name)
            if pool is None:
                return None
            return Operation(change="create", pool=pool.id, target=spec.size, started=context.clock.now())

        operation = there()
        if operation is None:
            like = base.must_find(context, wants.pool)
            base.intend(context, f"create {name}")
            operation = base.once_surely(context, lambda: context.cloud.create_like(like, spec), there, again=False)
        progress = base.watched(context, base.requested(context, operation), f"pool {name}")
        context.operation, context.progress = operation, progress
        if progress.state == "failed":
            base.must_succeed(progress, operation, f"pool {name}")
        return {}


CREATE_POOL = PoolCreated()


class PoolDeleted:
    """Ensure that the pool no longer exists."""

    title = "Delete the node pool"
    commits = "its deletion was requested and cannot be cancelled"

    def describe(self, plan: PoolPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        return [f"delete it with its {plan.wants.before} machines"]

    def apply(self, context: CloudContext, hosts: Sequence[Unit]) -> Failures:
        """Delete the pool; a pool that no longer exists is not an error."""
        pool = context.cloud.pool(context.plan.wants.pool)
        if pool is None:
            return {}
        what = f"pool {pool.name}"
        lost = Operation(change="delete", pool=pool.id, target=0, started=context.clock.now())

        def done() -> Operation | None:
            now = context.cloud.pool(pool.id)
            return lost if now is None or now.state == "deleting" else None

        base.intend(context, f"delete {pool.id}")
        try:
            operation = done() or base.once_surely(context, lambda: context.cloud.delete(pool), done, again=True)
        except AmbiguousError:
            self._keep_cordoned(context, hosts)
            raise
        self._keep_cordoned(context, hosts)
        base.must_succeed(base.watched(context, base.requested(context, operation), what), operation, what)
        return {}

    def undo(self, context: CloudContext, host: Unit) -> None:
        """Allow the engine to uncordon the Node if the cloud refused the deletion.

        Raises StepError if the Node's machine is being terminated, or may be.
        """
        if host.name in context.ending:
            raise StepError("the deletion of its pool was requested and may be in progress")

    def _keep_cordoned(self, context: CloudContext, hosts: Sequence[Unit]) -> None:
        context.ending |= {host.name for host in hosts}


DELETE_POOL = PoolDeleted()


class PoolAutoscalingSet(Irreversible):
    """Ensure that the pool has the wanted min and max size, and that its autoscaler is on or off as planned."""

    title = "Set autoscaling limits"

    def describe(self, plan: PoolPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        wanted = plan.wants.autoscaling
        if wanted is None:
            return []
        bounds = f"between {wanted.min} and {wanted.max} nodes"
        if wanted.on:
            return [f"{bounds}, autoscaler on"]
        if plan.wants.autoscaler == "disable":
            return [f"autoscaler off; {bounds}, where the cloud has bounds then"]
        return [f"{bounds}; this cloud does not report whether an autoscaler resizes it"]

    def apply(self, context: CloudContext, hosts: Sequence[Unit]) -> Failures:
        """Set min and max size and the autoscaler, unless they are set already."""
        del hosts
        wants = context.plan.wants
        if wants.autoscaling is None:
            raise ScalerError("the plan has no bounds")
        pool = base.must_find(context, wants.pool)
        wanted, what = wants.autoscaling, f"bounds of pool {pool.name}"
        if context.plan.leaves and wanted.on:
            # Some machines may have stayed, or joined. Pin the present size: a lower max would terminate machines.
            wanted = Autoscaling(on=True, min=pool.target, max=pool.target)
        if pool.has(wanted):
            return {}
        if pool.target > wanted.max and not wants.provider_picks and len(base.alive(context, pool)) > wanted.max:
            raise ConflictError(
                f"pool {pool.name} has {pool.target} nodes now: with max {wanted.max} the cloud would terminate some",
                hint="it was changed meanwhile; check it, and run the same command again",
            )

        def done() -> Operation | None:
            now = base.must_find(context, wants.pool)
            lost = Operation(change="set-autoscaling", pool=pool.id, started=context.clock.now())
            return lost if now.has(wanted) else None

        base.intend(context, f"set-autoscaling {pool.id} {wanted.min} {wanted.max} {wanted.on}")
        operation = base.once_surely(context, lambda: context.cloud.set_autoscaling(pool, wanted), done, again=True)
        base.must_succeed(base.watched(context, base.requested(context, operation), what), operation, what)
        return {}


SET_AUTOSCALING = PoolAutoscalingSet()
