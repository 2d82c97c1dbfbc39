"""Create a pool like another one."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud.steps import base
from scaler.errors import ScalerError
from scaler.model.pools import Operation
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


STEP = PoolCreated()
