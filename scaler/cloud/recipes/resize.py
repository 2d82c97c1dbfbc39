"""Set a pool's size as an absolute number.

    [prepare the limits] → request the size → [set the limits] → wait for the nodes → [run smoke tests]

The limits of an autoscaled pool come first if the cloud accepts that, since the old ones could undo the new size.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud.recipes.common import ADDS_ONLY, limits_for_option, nothing_to_disable
from scaler.cloud.steps.pools import PREPARE_LIMITS, SET_AUTOSCALING
from scaler.cloud.steps.resize_pool import RESIZE_POOL
from scaler.cloud.steps.verify_nodes import VERIFY_NODES
from scaler.cloud.steps.wait_for_nodes import WAIT_FOR_NODES
from scaler.errors import NotOfferedError
from scaler.model.findings import Finding
from scaler.model.plans.pool_plan import NodesToVerify, PoolPlan, PoolUnit, Wants
from scaler.model.plans.recipe import only_if, together

if TYPE_CHECKING:
    from scaler.model.plans.plan import StepSpec
    from scaler.model.plans.pool_plan import Autoscaler
    from scaler.model.pools import Autoscaling, Operation, Pool


def grow(  # noqa: PLR0913 - all but three are keyword-only
    cluster: str,
    pool: Pool,
    size: int,
    *,
    autoscaler: Autoscaler = "",
    limits: Autoscaling | None = None,
    rollback: bool = False,
    begun: Operation | None = None,
    settled: bool = False,
    verify: NodesToVerify | None = None,
) -> PoolPlan:
    """Return the plan that resizes ``pool`` to ``size``, and gives it new ``limits``.

    ``settled`` means that the pool has this size and all nodes are Ready, so that no resize is requested. ``begun``
    is the cloud's operation of an earlier run, which is polled in place of a new request.
    """
    autoscaling = limits or limits_for_option(pool, size, autoscaler)
    if size < pool.target and not pool.accepts_size:
        _must_follow_max(pool, size, autoscaling)
    steps = (
        *_resize_steps(pool, size, autoscaling, settled=settled),
        *together([pool.name], *only_if(not settled, WAIT_FOR_NODES)),
        *together([pool.name], *only_if(verify is not None, VERIFY_NODES)),
    )
    warnings = [Finding.note("pool-error", error.sentence) for error in pool.troubles]
    if autoscaler == "keep" and pool.autoscaled and steps and not limits:
        message = f"the autoscaler of pool {pool.name} stays on, and may change the size again"
        warnings.append(Finding.impact("autoscaler-stays-on", message))
    if steps:
        warnings += nothing_to_disable([pool], autoscaler)
    return PoolPlan(
        change="scale",
        cluster=cluster,
        hosts=(PoolUnit(name=pool.name, what="pool", id=pool.id),),
        steps=steps,
        present=() if steps else (pool.name,),
        warnings=tuple(warnings),
        untouched=ADDS_ONLY if size >= pool.target else "all other pools",
        on_failure="undo" if rollback else "stop",
        wants=Wants(
            pool=pool.id,
            size=size,
            before=pool.target,
            original_size=pool.target,
            autoscaling=autoscaling,
            autoscaler=autoscaler,
            begun=begun,
            verify=verify,
        ),
    )


def _must_follow_max(pool: Pool, size: int, limits: Autoscaling | None) -> None:
    """Refuse to shrink a pool that only its limits can resize, unless the new ``limits`` achieve that.

    They do if they turn its autoscaler off, if the cloud enforces their max, or if no machine has to leave.
    """
    has_surplus = pool.actual > size
    if limits and (not limits.on or pool.enforces_max or not has_surplus):
        return
    drain = "leave out --provider-picks, so that scaler drains and removes nodes; or " if has_surplus else ""
    raise NotOfferedError(
        f"the cloud accepts no smaller size for pool {pool.name} while its autoscaler is on",
        hint=f"{drain}use --to {size} --autoscaler disable",
    )


def _resize_steps(pool: Pool, size: int, limits: Autoscaling | None, *, settled: bool) -> tuple[StepSpec, ...]:
    """Return the steps that set the size and the limits, in an order that the cloud accepts."""
    resize = together([pool.name], *only_if(not settled, RESIZE_POOL))
    if limits is None:
        return resize
    # A pool that accepts no size follows its min, which is lowered again afterwards.
    follows_min = limits.on and not pool.accepts_size and size > max(pool.target, limits.min)
    set_limits = together([pool.name], *only_if(follows_min or not pool.has(limits), SET_AUTOSCALING))
    if size == pool.target:
        is_busy = pool.strict_limits and pool.state == "changing"
        return (*resize, *set_limits) if is_busy else (*set_limits, *resize)
    accepts_limits = not pool.strict_limits or limits.min <= pool.target <= limits.max
    if pool.autoscaled and accepts_limits and not follows_min:
        # With the old limits, the autoscaler could undo the resize.
        return (*set_limits, *resize)
    # In this order, the limits include the size at all times.
    prepare = together([pool.name], *only_if(pool.limits_for(size, limits) != pool.limits, PREPARE_LIMITS))
    return (*prepare, *resize, *set_limits)
