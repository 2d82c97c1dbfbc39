"""What the recipes for pools share."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.findings import Finding
from scaler.model.pools import Autoscaling

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.model.plans.pool_plan import Autoscaler
    from scaler.model.pools import Pool

# What a plan that only adds nodes leaves unchanged.
ADDS_ONLY = "all other pools, and all existing nodes"


def names_by_id(pools: Iterable[Pool]) -> dict[str, str]:
    """Return the names of the ``pools`` whose IDs differ from them."""
    return {pool.id: pool.name for pool in pools if pool.name != pool.id}


def limits_for_option(pool: Pool, size: int, autoscaler: Autoscaler) -> Autoscaling | None:
    """Return the limits that ``--autoscaler`` means for a pool that gets ``size``; None if they do not change."""
    if autoscaler == "keep" and not pool.accepts_size and size > pool.target:
        # It grows by a higher min, and then gets these limits back.
        return pool.limits
    if not pool.autoscaled or autoscaler not in {"pin", "disable"}:
        return None
    if autoscaler == "disable":
        return Autoscaling(on=False, min=pool.min or 0, max=pool.max or 0).including(size)
    pinned = Autoscaling(on=True, min=size, max=size)
    return None if pool.has(pinned) else pinned


def nothing_to_disable(pools: Iterable[Pool], autoscaler: Autoscaler) -> list[Finding]:
    """Return a note on each pool whose autoscaler is off already: ``disable`` changes nothing there."""
    return [
        Finding.note("autoscaler-off", f"pool {pool.name} has no autoscaler on: there is none to disable")
        for pool in pools
        if autoscaler == "disable" and not pool.autoscaled
    ]
