"""Suspend autoscaling during a replacement, since it would remove the empty new nodes, and restore it afterwards."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.clients import kube
from scaler.cloud.machines import nodes_of
from scaler.cloud.steps import base, drains
from scaler.cloud.steps.pools import SET_AUTOSCALING
from scaler.errors import CloudError, ScalerError, StillGoingError
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.model.plans.pool_plan import Growth, PoolPlan, PoolUnit, Replacement
    from scaler.model.plans.step import Failures
    from scaler.model.pools import Pool


class ReplacementParts(NamedTuple):
    """The replacement that a plan belongs to, and what the plan does with the pool that grows."""

    replacement: Replacement
    growth: Growth


def parts_of(plan: PoolPlan) -> ReplacementParts:
    """Return the parts of a replacement's plan."""
    if plan.wants.replacement is None or plan.wants.growth is None:
        raise ScalerError("the plan replaces nothing")
    return ReplacementParts(plan.wants.replacement, plan.wants.growth)


def find(context: CloudContext, unit: PoolUnit) -> Pool | None:
    """Read and return a pool of the plan; one that did not exist at planning is found by its name."""
    return context.cloud.pool(unit.id) if unit.id else base.find_by_name(context, unit.name)


def growing_pool(context: CloudContext) -> Pool:
    """Read and return the pool that gets the pods."""
    unit = parts_of(context.plan).growth.pool
    pool = find(context, unit)
    if pool is None:
        raise CloudError(f"pool {unit.name} no longer exists")
    return pool


class PoolsIdle(NoUndo):
    """Ensure that the cloud has ended what an earlier run requested."""

    name = "pools_idle"
    title = "Wait for the cloud"
    phase = "Prepare"
    words = "wait until the cloud has ended its change"
    description = ("Wait until the cloud has ended the change that an earlier run requested.",)

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Poll the pools; a cloud that reports errors may keep trying for ever, and is not waited for."""

        def poll() -> None:
            for pool in filter(None, (find(context, host) for host in hosts)):
                if pool.state == "changing" and not pool.troubles:
                    context.say(f"pool {pool.name} is {pool.cloud_state or pool.state}")
                    raise StillGoingError(f"the cloud still changes pool {pool.name} after {context.wait_seconds:g} s")

        base.wait(context, poll, f"pool {hosts[0].name}")
        return {}


WAIT_FOR_POOLS = PoolsIdle()


class PoolLimitsLifted(NoUndo):
    """Ensure that neither the cloud's autoscaler nor min and max interfere with the replacement."""

    name = "pool_limits_lifted"
    title = "Suspend autoscaling"
    phase = "Prepare"
    words = "suspend autoscaling and limits"

    def describe(self, plan: PoolPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        return [
            f"Pool {name}: turn the cloud's autoscaler off, if it has one; allow {limits.min} to {limits.max} nodes."
            for name, limits in parts_of(plan).growth.lifted.items()
        ]

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Set the limits of the plan; the autoscaler may have changed the size since."""
        for host in hosts:
            pool = base.must_find(context, host.id)
            limits = parts_of(context.plan).growth.lifted[host.name]
            SET_AUTOSCALING.set_limits(context, pool, limits.including(pool.target))
        return {}


LIFT_LIMITS = PoolLimitsLifted()


class PoolLimitsRestored(NoUndo):
    """Ensure that the pool that stays has the limits and the autoscaler from before the replacement."""

    name = "pool_limits_restored"
    title = "Restore autoscaling"
    phase = "Reconfigure"
    words = "restore autoscaling and limits"

    def describe(self, plan: PoolPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        limits = parts_of(plan).replacement.limits
        return [f"Set {limits.display_name}; widen the limits if they exclude the size."] if limits else []

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Set the limits; with limits that exclude its size, the cloud would terminate or start machines."""
        del hosts
        pool = growing_pool(context)
        limits = parts_of(context.plan).replacement.limits
        if limits:
            wanted = limits.including(pool.target)
            SET_AUTOSCALING.set_limits(context, pool, wanted)
            if wanted != limits:
                message = f"pool {pool.name} has {pool.target} nodes, so it now has {wanted.display_name}"
                context.warn(Finding.note("limits-widened", message))
        return {}


RESTORE_LIMITS = PoolLimitsRestored()


class PoolNodesUncordoned(NoUndo):
    """Ensure that the nodes that stay after all are schedulable again."""

    name = "pool_nodes_uncordoned"
    title = "Uncordon nodes"
    phase = "Prepare"
    words = "uncordon its nodes"

    def describe(self, plan: PoolPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        return [f"Uncordon {', '.join(parts_of(plan).growth.uncordon)}."]

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Uncordon the nodes, except those whose machine is terminated."""
        del hosts
        running = [each for each in context.cloud.instances(growing_pool(context)) if each.state == "running"]
        cordoned = kube.nodes(context.kube, parts_of(context.plan).growth.uncordon)
        drains.put_back(context, list(nodes_of(running, cordoned).values()), uncordon=True)
        return {}


UNCORDON_NODES = PoolNodesUncordoned()
