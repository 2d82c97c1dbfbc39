"""Return who holds a cluster's locks, and release a Lease whose run was killed."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.clock import retry, wait_while
from scaler.clients.kube import lease
from scaler.clients.kube.lease import LeaseChangedError
from scaler.clients.timeouts import Exact
from scaler.engine import lock
from scaler.engine.reservations import Reservations
from scaler.errors import LockedError

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.clients.kube.lease import Held
    from scaler.engine.runner import Runner
    from scaler.model.holder import Holder, Reservation

_POLL_SECONDS = 2.0


class Locks(NamedTuple):
    """Hold the holder of this machine's lock, and that of the cluster's Lease; None if it is free."""

    lock: Holder | None
    lease: Held | None
    reservations: list[Reservation]


def inspect(session: Runner) -> Locks:
    """Read both locks; nothing is changed."""
    state = lease.read(session.kube)
    reservations = Reservations.without_ended(state.notes.reservations, session.clock.now(), session.has_ended)
    return Locks(lock.inspect(session.name), state.held, reservations.valid)


def remove(session: Runner, found: Held, progress: Callable[[str], None]) -> None:
    """Release the Lease ``found``, after it was not renewed for its whole duration.

    The duration is measured on this machine only, so no clocks need to agree. Raises LockedError if it is renewed.
    """
    now = session.clock.now()
    left = found.ends_in(now)
    # More than the whole duration is left only if the holder's clock is ahead: then the renewal time is useless.
    if 0 < left <= found.seconds:
        raise LockedError(
            f"the lease of cluster {session.name} has not expired: {found.describe(now)}",
            hint=f"try again in {left:.0f} s; a running command renews it until it ends",
        )
    progress(f"watching for {found.seconds} s whether the lease is renewed: {found.holder.sentence}")

    def unchanged() -> Held | None:
        current = lease.inspect(session.kube)
        # The version also changes when a run that waits renews its reservation.
        if current and (current.holder, current.renewed) != (found.holder, found.renewed):
            raise _in_use(session, current)
        return current

    def free() -> None:
        if current := unchanged():
            lease.free(session.kube, current)

    wait_while(session.clock, unchanged, timeout=Exact(found.seconds), every=_POLL_SECONDS)
    retry(session.clock, free, when=lambda e: isinstance(e, LeaseChangedError), attempts=3)


def _in_use(session: Runner, held: Held) -> LockedError:
    return LockedError(
        f"the lease of cluster {session.name} is still being renewed: {held.holder.sentence}",
        hint="wait until that run has ended, or interrupt it where it runs",
    )
