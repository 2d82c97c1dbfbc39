"""Decide which plans may run while other runs wait for a cloud, and have reserved only their pools.

A run acts only while it holds the Lease, and gets that back only if its reservation is still there. So it is safe to
remove a reservation that has expired, even by a wrong clock.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from scaler.errors import LockedError
from scaler.model.plans.pool_plan import PoolPlan

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable
    from datetime import datetime

    from scaler.model.holder import Holder, Reservation
    from scaler.model.plans.plan import AnyPlan

# An expired reservation that is in no plan's way stays for this long, in case that the clocks disagree.
_KEPT_SECONDS = 86400


@dataclass(frozen=True)
class Reservations:
    """The reservations that the Lease had at the time ``read_at``."""

    listed: tuple[Reservation, ...]
    read_at: datetime

    @classmethod
    def without_ended(
        cls, listed: Iterable[Reservation], now: datetime, has_ended: Callable[[Holder], bool]
    ) -> Reservations:
        """Return the ``listed`` reservations, without those of runs that are known to have ended."""
        recent = [each for each in listed if each.ends_in(now) > -_KEPT_SECONDS]
        return cls(tuple(each for each in recent if not has_ended(each.holder)), now)

    @property
    def valid(self) -> list[Reservation]:
        """Return the reservations that have not expired."""
        return [each for each in self.listed if each.ends_in(self.read_at) > 0]

    def must_be_free(self, pool: str) -> None:
        """Raise LockedError if the pool with this name is reserved."""
        for reservation in self.valid:
            if pool in reservation.pools:
                raise _refusal(reservation, _being_changed([pool]))

    def admit(self, plan: AnyPlan) -> tuple[Reservation, ...]:
        """Return the reservations that stay beside a run of ``plan``; raises LockedError if one is in its way."""
        for reservation in self.valid:
            if why := _why_in_the_way(reservation, plan):
                raise _refusal(reservation, why)
        return tuple(each for each in self.listed if not _why_in_the_way(each, plan))


def _why_in_the_way(reservation: Reservation, plan: AnyPlan) -> str:
    """Return why ``plan`` cannot run beside the run with ``reservation``; empty if it can."""
    continues_it = reservation.holder.run in {plan.resumes, plan.rolls_back}
    if continues_it or not isinstance(plan, PoolPlan) or plan.wants.masters:
        return _being_changed(reservation.pools)
    if common := plan.changed_pools.intersection(reservation.pools):
        return _being_changed(common)
    if reservation.needs_capacity and plan.lowers_capacity:
        return f"the other pools can only grow while nodes leave pool {', '.join(reservation.pools)}"
    return ""


def _being_changed(pools: Collection[str]) -> str:
    return f"pool {', '.join(sorted(pools))} is being changed"


def _refusal(reservation: Reservation, why: str) -> LockedError:
    return LockedError(f"{why}: {reservation.holder.sentence}", hint=reservation.holder.wait_or_stop_hint)
