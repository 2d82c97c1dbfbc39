"""Refuse in the plan what the cloud would refuse, possibly only after the drains, or an autoscaler would undo."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ConflictError, GuardError, NotOfferedError

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.model.plans.pool_plan import Autoscaler
    from scaler.model.pools import Autoscaling, Pool


class AutoscaledError(GuardError):
    """An autoscaler would undo the new size of its pool."""


def must_allow_size(pool: Pool, size: int, autoscaler: Autoscaler, *, limits: Autoscaling | None = None) -> None:
    """Refuse a size that the pool may not have; a pool that the cloud is changing to this size is only waited for."""
    must_not_be_deleting(pool)
    if size != pool.target:
        must_be_idle(pool)
    _must_decide_about_autoscaler(pool, autoscaler)
    if size != pool.target:
        must_divide_evenly(pool, size)
    _must_be_within_limits(pool, size, autoscaler, limits)


def must_allow_removal(pool: Pool, size: int, autoscaler: Autoscaler, limits: Autoscaling | None = None) -> None:
    """Refuse the size that remains after a removal of given machines; the zones may then differ in size."""
    must_not_be_deleting(pool)
    # There is nothing for an autoscaler to undo if the size stays, as after the removal of an added server.
    if size != pool.target:
        _must_decide_about_autoscaler(pool, autoscaler)
    _must_be_within_limits(pool, size, autoscaler, limits)


def _must_decide_about_autoscaler(pool: Pool, autoscaler: Autoscaler) -> None:
    """Refuse an autoscaled pool unless the operator has used ``--autoscaler``."""
    if pool.autoscaled and not autoscaler:
        raise AutoscaledError(
            f"an autoscaler resizes pool {pool.name} between {pool.min} and {pool.max}: it may change the size again",
            hint=f"use --autoscaler keep, pin (set min and max to this size) or disable; or change its limits: "
            f"scaler scale --pool {pool.name} --min SIZE --max SIZE",
        )


def _must_be_within_limits(pool: Pool, size: int, autoscaler: Autoscaler, limits: Autoscaling | None) -> None:
    if limits or (pool.autoscaled and autoscaler in {"pin", "disable"}):
        # The present limits are replaced.
        return
    if pool.max is not None and size > pool.max:
        which, limit = "max", pool.max
    elif pool.min is not None and size < pool.min:
        which, limit = "min", pool.min
    else:
        return
    raise GuardError(
        f"pool {pool.name} has {which} {limit}, {size} was requested",
        hint=f"change the limit: scaler scale --pool {pool.name} --{which} {size}",
    )


def must_be_idle(pool: Pool) -> None:
    """Refuse a pool that the cloud is changing already: the result of two changes at once is unpredictable."""
    if pool.state == "changing":
        raise ConflictError(
            f"the cloud is changing pool {pool.name} already",
            hint="wait until it is done: scaler status --watch",
            code=pool.cloud_state,
        )


def must_not_be_deleting(pool: Pool) -> None:
    """Refuse a pool that the cloud is deleting."""
    if pool.state == "deleting":
        raise ConflictError(f"pool {pool.name} is being deleted", code=pool.cloud_state)


def must_be_deletable(pool: Pool) -> None:
    """Refuse to drain a pool that the cloud would not delete afterwards."""
    if pool.protected:
        raise GuardError(
            f"pool {pool.name} is protected from deletion",
            hint="turn its deletion protection off in the cloud's console",
        )


def must_divide_evenly(pool: Pool, size: int) -> None:
    """Refuse a size that cannot be divided evenly, if the pool has the same number of nodes in each zone."""
    zones = max(len(pool.zones), 1)
    if pool.per_zone and size % zones:
        low = size - size % zones
        raise GuardError(
            f"pool {pool.name} has {zones} zones of equal size: {size} is not a multiple of {zones}",
            hint=f"ask for {low} or {low + zones}",
        )


def must_keep_a_node(pool: Pool, size: int) -> None:
    """Refuse a system pool without nodes."""
    if pool.system and size < 1:
        raise GuardError(
            f"pool {pool.name} is a system pool, and such a pool needs at least one node",
            hint="ask for a size of 1 or more; to replace its last node: scaler replace-node NODE",
        )


def must_accept_limits(pool: Pool, limits: Autoscaling | None) -> None:
    """Refuse new limits that ``pool`` cannot get."""
    if limits is None or pool.has(limits):
        return
    if not pool.accepts_limits:
        raise NotOfferedError(
            f"the autoscaler of pool {pool.name} has limits for each machine type, which scaler cannot set",
            hint="change them with the cloud's own tools",
        )
    if pool.system and limits.on and limits.min < 1:
        raise GuardError(f"pool {pool.name} is a system pool, and cannot have min 0", hint="use --min 1")


def must_keep_a_system_pool(deleted: Pool, pools: Iterable[Pool]) -> None:
    """Refuse to delete the last system pool among ``pools``."""
    others = [pool for pool in pools if pool.system and pool.id != deleted.id and pool.state != "deleting"]
    if deleted.system and not others:
        raise GuardError(
            f"{deleted.name} is the last system pool: the cloud does not delete it",
            hint=f"create another one first: scaler pool create NAME --like {deleted.name} --size {deleted.target}",
        )
