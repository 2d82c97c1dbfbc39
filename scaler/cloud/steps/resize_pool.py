"""Request an absolute size from the cloud, and wait until the cloud reports that it is done."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud import zones
from scaler.cloud.machines import counted
from scaler.cloud.old_machines import OldMachines
from scaler.cloud.poll_data import OldFailures
from scaler.cloud.steps import base, sending
from scaler.cloud.steps.pools import SET_AUTOSCALING
from scaler.cloud.steps.replacement import WAIT_FOR_POOLS
from scaler.cloud.steps.wait_for_nodes import SIZE_OPERATION, SIZE_PROGRESS
from scaler.errors import CloudError, ConflictError, ScalerError, StillGoingError
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo, Step, Tag
from scaler.model.pools import Autoscaling
from scaler.model.sizes import SizeRange

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.model.plans.pool_plan import PoolPlan, PoolUnit
    from scaler.model.plans.step import Failures
    from scaler.model.pools import Operation, Pool


class PoolSized(Step):
    """Ensure that the pool's target is the wanted size; the next step checks how many nodes are there."""

    name = "pool_sized"
    title = "Resize the node pool"
    phase = "Scale"
    words = "resize the pool"

    def describe(self, plan: PoolPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        wants = plan.wants
        if wants.before == wants.size:
            return [f"Wait until the cloud has resized the pool: {wants.size} nodes were requested already."]
        lines = [f"Resize the pool from {wants.before} to {wants.size} nodes, and wait until the cloud is done."]
        return [*lines, "The cloud chooses which nodes it terminates."] if wants.provider_picks else lines

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Request the size, unless the cloud works on it; do not overwrite a target that someone else has changed."""
        del hosts
        wants = context.plan.wants
        name = context.plan.hosts[0].name
        size = wants.size or 0
        try:
            operation = self._request(context, base.must_find(context, wants.pool), size)
            progress = base.wait_for_end(context, operation, f"pool {name} to {size}")
        except CloudError:
            self._restore_min(context)
            raise
        context[SIZE_OPERATION] = operation
        context[SIZE_PROGRESS] = progress
        pool = base.wait(context, lambda: base.must_find(context, wants.pool), f"pool {name}", operation)
        if pool.target != size and wants.autoscaler != "keep" and progress.state == "done":
            raise ConflictError(f"pool {name}: {size} nodes were requested, and then {pool.target} by someone else")
        return {}

    def undo(self, context: CloudContext, host: PoolUnit) -> None:
        """Lower the target to the number of nodes that have started, so that no more start and none is terminated.

        If none started, this is the size from before the change. A pool with the same number of nodes in each zone gets
        the smallest size that terminates none; raises CloudError if that is the present target.
        """
        try:
            self._lower_target(context, host)
        except ConflictError:
            if base.must_find(context, context.plan.wants.pool).state != "changing":
                raise
            # GKE accepts no size until it has given up, which takes longer than the default wait.
            WAIT_FOR_POOLS.apply(context, [host])
            self._lower_target(context, host)

    def _lower_target(self, context: CloudContext, host: PoolUnit) -> None:
        wants = context.plan.wants
        pool = base.must_find(context, wants.pool)
        if pool.target != wants.size:
            # The size was never requested, or someone has requested another one since.
            return
        alive = base.active_instances(context, pool)
        started = max(len(alive), wants.original_size or 0)
        if started >= pool.target:
            return
        size = zones.room_for(pool, started, [each.zone for each in alive])
        if size >= pool.target:
            raise CloudError(
                f"{len(alive)} machines have started, and a size below {size} in {len(pool.zones)} zones of equal size "
                f"would terminate some of them: the requested size stays {pool.target}"
            )
        what = f"pool {host.name} back to {size}"
        context.say(what)
        if pool.accepts_size:
            pool = SET_AUTOSCALING.allow_size(context, pool, size)
            base.wait_for_success(context, sending.request_size(context, pool, size), what)
        else:
            SET_AUTOSCALING.set_limits(context, pool, wants.limits or Autoscaling(on=True, min=size, max=size))

    def _restore_min(self, context: CloudContext) -> None:
        """Lower a min that was raised only to grow the pool: it would block the next smaller size."""
        wants = context.plan.wants
        name = context.plan.hosts[0].name
        if wants.limits is None or wants.limits.min == wants.size:
            return
        try:
            pool = base.must_find(context, wants.pool)
            if not pool.accepts_size and pool.min == wants.size:
                SET_AUTOSCALING.set_limits(context, pool, wants.limits)
        except ScalerError as e:
            message = f"pool {name} may still have min {wants.size}: {e.message}"
            fix = f"lower it: scaler scale --pool {name} --min {wants.limits.min}"
            context.warn(Finding.action("min-not-restored", message, fix=fix))

    def _has_given_up(self, context: CloudContext, pool: Pool) -> bool:
        """Return whether machines have failed to start, and the cloud may need another request for them."""
        if "keeps-trying" in context.cloud.offers or pool.state == "changing" or not pool.accepts_size:
            return False
        states = [machine.state for machine in counted(context.cloud.instances(pool))]
        if "starting" in states or len(base.active_instances(context, pool)) >= pool.target:
            return False
        if pool.troubles or "failed" in states:
            return True
        return bool(context.cloud.poll(base.size_operation(context, pool, pool.target)).troubles)

    def _request(self, context: CloudContext, pool: Pool, size: int) -> Operation:
        """Return the operation that resizes ``pool``; send a request only if the cloud does not work on it."""
        wants = context.plan.wants
        needs_new_attempt = pool.target == size == wants.before and self._has_given_up(context, pool)
        if pool.target == size and not needs_new_attempt:
            # A resumed run polls the operation of the earlier one.
            return wants.begun or _ongoing_resize(context, pool)
        if not pool.accepts_size:
            return self._follow_limits(context, pool, size)
        if pool.target != wants.before and wants.autoscaler != "keep":
            raise ConflictError(
                f"pool {pool.name} had {wants.before} nodes when this was planned, and {pool.target} now",
                hint=base.CHANGED_MEANWHILE,
            )
        base.note_intent(context, f"set-size {pool.id} {size}")
        return sending.request_size(context, pool, size)

    def _follow_limits(self, context: CloudContext, pool: Pool, size: int) -> Operation:
        """Wait until the cloud has moved the target to ``size``, which is the nearest one within its limits."""
        grows = size >= (context.plan.wants.before or 0)
        # The autoscaler may go further by itself.
        enough = SizeRange(size, None) if grows else SizeRange(None, size)
        size_by_limits = SizeRange(pool.min, pool.max).closest_to(pool.target)
        if not enough.allows(size_by_limits):
            raise ConflictError(
                f"an autoscaler resizes pool {pool.name} between {pool.min} and {pool.max}, and it has {pool.target} "
                "nodes now: the cloud accepts no size for it",
                hint=base.CHANGED_MEANWHILE,
            )

        def poll() -> Operation:
            now = base.must_find(context, pool.id)
            if enough.allows(now.target):
                return _ongoing_resize(context, now)
            raise StillGoingError(
                f"pool {pool.name} has min {pool.min} and max {pool.max}, and its autoscaler has not resized it after "
                f"{context.wait_seconds:g} s",
                hint=f"{base.RESUME}; or resize it without the autoscaler: "
                f"scaler scale --pool {pool.name} --to {size} --autoscaler disable",
            )

        return base.wait(context, poll, f"pool {pool.name} to {size}")


def _ongoing_resize(context: CloudContext, pool: Pool) -> Operation:
    """Return an operation for the pool's present target; it names the old machines that the driver need not await."""
    nodes = base.pool_nodes(context, pool)
    broken = OldMachines.of_plan(context.plan.wants).broken(context.cloud.instances(pool), nodes)
    operation = base.size_operation(context, pool, pool.target)
    if not broken:
        return operation
    return operation.model_copy(update={"more": OldFailures(not_running=tuple(broken)).to_journal()})


RESIZE_POOL = PoolSized()


class PoolRequestsWithdrawn(NoUndo):
    """Ensure that the cloud starts no more machines in a pool that shrinks."""

    name = "pool_requests_withdrawn"
    title = "Give up missing machines"
    phase = "Prepare"
    words = "give up the machines that never arrived"
    tags = (Tag.ACTS_ELSEWHERE,)
    description = ("Lower the pool's size to the number of machines that it has.",)

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Request the planned number; that is refused if another machine has arrived since."""
        del hosts
        wants = context.plan.wants
        for pool_id in wants.sizes:
            pool = base.must_find(context, pool_id)
            size = wants.size_before_removal(pool_id)
            # Otherwise its autoscaler does this, once the min is lower.
            if pool.accepts_size and size < pool.target:
                sending.resize(context, pool, size)
        return {}


WITHDRAW_REQUESTS = PoolRequestsWithdrawn()
