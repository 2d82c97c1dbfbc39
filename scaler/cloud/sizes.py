"""Turn a requested size, or a range of sizes and new limits, into the numbers for one pool."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud import pool_rules, zones
from scaler.errors import InputError
from scaler.model.pools import Autoscaling
from scaler.model.sizes import SizeRange

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.pools import Instance, Pool


def size_of(pool: Pool, wanted: str) -> int:
    """Return the absolute size that ``10``, ``+3`` or ``-2`` means for ``pool``; raises InputError for other texts."""
    digits = wanted.lstrip("+-")
    if not digits.isdecimal() or len(wanted) - len(digits) > 1:
        raise InputError(f"--to {wanted}: not a size", hint="10, +3 or -2")
    is_relative = digits != wanted
    size = pool.target + int(wanted) if is_relative else int(wanted)
    if size < 0:
        raise InputError(f"--to {wanted}: pool {pool.name} has {pool.target} nodes")
    return size


def new_limits(pool: Pool, requested: SizeRange) -> Autoscaling | None:
    """Return the limits of ``pool`` with the ``requested`` min and max; None if neither is requested."""
    if not requested.is_set:
        return None
    if pool.limits is None:
        raise InputError(
            f"pool {pool.name} has no min and max, since its autoscaler is off",
            hint="use --at-least and --at-most; "
            f"or enable autoscaling: scaler pool autoscale {pool.name} --min SIZE --max SIZE",
        )
    least = pool.limits.min if requested.least is None else requested.least
    most = pool.limits.max if requested.most is None else requested.most
    if least > most:
        raise InputError(f"pool {pool.name} would have min {least} and max {most}", hint="set both min and max")
    limits = Autoscaling(on=pool.autoscaled, min=least, max=most)
    pool_rules.must_accept_limits(pool, limits)
    return limits


def new_size(pool: Pool, wanted: str | SizeRange, limits: Autoscaling | None, machines: Sequence[Instance]) -> int:
    """Return the size that ``wanted`` means for ``pool``, which has ``machines`` and gets ``limits``."""
    if isinstance(wanted, str):
        size = size_of(pool, wanted)
        wanted = SizeRange(size, size)
    allowed = wanted.within(SizeRange(limits.min, limits.max)) if limits else wanted
    if limits and allowed.is_empty:
        raise InputError(
            f"pool {pool.name} cannot have {wanted} nodes with min {limits.min} and max {limits.max}",
            hint="set --min and --max so that they include the size",
        )
    size = allowed.closest_to(pool.target)
    pool_rules.must_keep_a_node(pool, size)
    # Some pools grow only to the same number of nodes in each zone.
    even_size = zones.room_for(pool, size, [machine.zone for machine in machines])
    return even_size if size > pool.target and allowed.allows(even_size) else size
