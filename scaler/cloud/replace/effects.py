"""Describe what a replacement does to the size and the autoscaling of its pool while it runs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud.steps.grow_pool import TRIM_POOL
from scaler.cloud.steps.replacement import RESTORE_LIMITS
from scaler.model.findings import Finding
from scaler.model.plans.step import Tag

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.plans.pool_plan import Growth, PoolPlan, Replacement

_MAX_LISTED_SIZES = 6


def describe(plan: PoolPlan, replacement: Replacement, growth: Growth) -> Iterator[Finding]:
    """Yield the sizes that are requested, and what happens to autoscaling."""
    sizes = [str(size) for size in growth.sizes.values()]
    if len(sizes) > _MAX_LISTED_SIZES:
        sizes = [*sizes[:2], f"step by step {sizes[-1]}"]
    if sizes:
        message = f"nodes are added first: pool {growth.pool.name} gets a size of {', then '.join(sizes)}"
        if plan.has_step(TRIM_POOL):
            message += ", to get one in the old node's zone; the other new ones are removed"
        yield Finding.impact("pool-surge", message)
    rounds = [len(batch) for batch in plan.batches(Tag.CHECKS_CAPACITY)]
    if len(rounds) > 1:
        message = f"adding, draining and removing repeat in {len(rounds)} rounds; the largest has {max(rounds)} nodes"
        yield Finding.note("replacement-rounds", message)
    if replacement.limits and plan.has_step(RESTORE_LIMITS):
        message = f"at the end pool {growth.pool.name} has {replacement.limits.display_name}"
        if replacement.limits.on:
            yield Finding.impact("autoscaling-paused", f"autoscaling is off meanwhile; {message}")
        else:
            yield Finding.note("limits-restored", message)
