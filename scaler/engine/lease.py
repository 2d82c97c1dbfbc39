"""Hold the cluster's Lease during a run, and check before each step that this run still holds it.

The age of the Lease is measured from before the renewal was sent, so it expires for this run earlier than for any other
client. An expired Lease is not taken over automatically: see ``scaler unlock``.

A run that only waits for a cloud lends the Lease to other runs, and renews a reservation of its pools meanwhile.
"""

from __future__ import annotations

import threading
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from scaler.clients.clock import retry
from scaler.clients.kube import lease
from scaler.clients.kube.errors import EtcdFullError
from scaler.clients.kube.lease import LeaseChangedError
from scaler.errors import LockedError, ScalerError, UnreachableError
from scaler.model.holder import Reservation

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator

    from scaler.clients.clock import Clock
    from scaler.clients.kube import Kube
    from scaler.clients.kube.lease import Held, LeaseNotes, LeaseState
    from scaler.model.holder import Holder

    Admit = Callable[[tuple[Reservation, ...]], tuple[Reservation, ...]]

# Renewals per lease duration: every 10 s for 60 s, so five renewals in a row may fail.
_RENEWALS_PER_DURATION = 6
_ATTEMPTS = 4
_RELEASE_ATTEMPTS = 3
UNLOCK = "check that no run is changing this cluster, then: scaler unlock --i-checked"


class StalePlanError(LockedError):
    """Report that another run changed the cluster after this one was planned; this run changed nothing."""


class LeaseLostError(LockedError):
    """Report that another run has taken the Lease or the pools of this run."""


class Lease:
    """Hold the Lease for one run; ``version_at_planning`` is its version when planning started, if known.

    ``admit`` returns the reservations that stay beside this run, or refuses it. ``on_stop`` is called, from any thread,
    once the Lease has a request to stop this run.
    """

    def __init__(
        self,
        kube: Kube,
        clock: Clock,
        cluster: str,
        holder: Holder,
        seconds: int,
        version_at_planning: str | None = None,
        *,
        admit: Admit = tuple,
        on_stop: Callable[[], None] = lambda: None,
    ) -> None:
        self._kube = kube
        self._clock = clock
        self._cluster = cluster
        self._holder = holder
        self._duration_seconds = seconds
        self._version_at_planning = version_at_planning
        self._admit = admit
        self._on_stop = on_stop
        self._is_stop_requested = False
        self._reservation: Reservation | None = None
        self._mutex = threading.Lock()
        self._cached_lease: Held | None = None
        self._tried_to_acquire = False
        # The error message once this run has lost the Lease; empty until then.
        self._why_lost = ""
        # The time of the last renewal, by the monotonic clock and by the wall clock.
        self._renewed_at = (0.0, 0.0)

    def take(self, holder_has_ended: Callable[[Held], bool]) -> None:
        """Acquire the Lease if it is free, or if ``holder_has_ended`` is true for the run that holds it.

        Raises LockedError with the holder, and StalePlanError if another run has held the Lease since planning started.
        If a response was lost, the Lease is read again to find out who holds it.
        """
        retry(
            self._clock,
            lambda: self._try_to_take(holder_has_ended),
            when=lambda e: isinstance(e, LeaseChangedError | UnreachableError),
            attempts=_ATTEMPTS,
        )

    def _try_to_take(self, holder_has_ended: Callable[[Held], bool]) -> None:
        """Read the Lease, and write this run as its holder.

        Raises LockedError if another run holds it, unless ``holder_has_ended`` is true for that run.
        Raises StalePlanError if the Lease has changed since planning started.
        """
        current = lease.read(self._kube)
        held_lease = current.held
        # An earlier attempt may have succeeded although its response was lost.
        is_ours = held_lease is not None and self._is_ours(held_lease)
        if not is_ours:
            if held_lease and not holder_has_ended(held_lease):
                raise self._refusal(held_lease)
            self._must_be_unchanged_since_planning(current.holders_version)
            if held_lease and held_lease.ends_in(self._clock.now()) <= 0:
                # An outage of the API may have ended that run.
                self._kube.outages.note_outage(held_lease.seconds)
        staying = self._admit(current.notes.reservations)
        self._write(current.version, current.notes.model_copy(update={"reservations": staying}))

    def _must_be_unchanged_since_planning(self, current_version: str) -> None:
        """Raise StalePlanError if the Lease is known to have had another version when planning started."""
        # Every run writes the Lease, which changes its resource version.
        if self._version_at_planning is not None and self._version_at_planning != current_version:
            raise StalePlanError(
                f"another run changed cluster {self._cluster} after this one was planned",
                hint="run the same command again; nothing was changed",
            )

    def renew(self) -> None:
        """Renew the Lease or the reservation; if another run has taken it, ``must_hold`` raises an error from then on.

        Raises ScalerError if the Lease could not be written.
        """
        with self._mutex:
            if self._why_lost:
                return
            if self._reservation:
                self._renew_reservation(self._reservation)
            elif self._cached_lease:
                self._renew_lease(self._cached_lease)
        if self._is_stop_requested:
            self._on_stop()

    def _renew_lease(self, cached: Held) -> None:
        try:
            self._write(cached.version, cached.notes)
        except LeaseChangedError:
            # Another client wrote the Lease, or this run did and the response was lost: read who holds it.
            held = lease.inspect(self._kube)
            if held and self._is_ours(held):
                self._write(held.version, held.notes)
            else:
                who = held.describe(self._clock.now()) if held else "nobody: it was deleted"
                self._why_lost = f"the lease of cluster {self._cluster} is held by {who}"

    @property
    def is_lent(self) -> bool:
        """Return whether other runs may hold the Lease now."""
        return self._reservation is not None

    def lend(self, pools: Collection[str], *, needs_capacity: bool) -> None:
        """Free the Lease and reserve ``pools``; after an error, the Lease still counts as lent."""
        self._reservation = Reservation(
            holder=self._holder,
            pools=tuple(sorted(pools)),
            needs_capacity=needs_capacity,
            seconds=self._duration_seconds,
            renewed=self._clock.now(),
        )
        self.renew()

    def _renew_reservation(self, reservation: Reservation) -> None:
        """Write the reservation, and free the Lease if this run still holds it."""
        sent_at = self._read_clocks()
        renewed = reservation.model_copy(update={"renewed": self._clock.now()})

        def edit(current: LeaseState) -> LeaseNotes:
            self._is_stop_requested |= self._holder.run in current.notes.stops
            if current.held and self._is_ours(current.held):
                lease.free(self._kube, current.held, renewed)
            elif self._is_still_reserved(current):
                return current.notes.with_reservation(self._holder, renewed)
            return current.notes

        self._drop_cached_lease()
        lease.edit_notes(self._kube, edit)
        self._renewed_at = sent_at

    def _is_still_reserved(self, current: LeaseState) -> bool:
        """Return whether this run has its reservation; if not, it has lost the Lease for good."""
        if not current.notes.has_reservation(self._holder):
            self._why_lost = f"the lease of cluster {self._cluster} was taken over or deleted while this run waited"
        return not self._why_lost

    def take_back(self, holder_has_ended: Callable[[Held], bool]) -> Holder | None:
        """Acquire the Lease that was lent, or return the run that holds it now.

        Raises LockedError if the Lease of that run has expired, or if this run has lost its reservation.
        """
        with self._mutex:
            current = lease.read(self._kube)
            held = current.held
            if not (held and self._is_ours(held)):
                if not self._is_still_reserved(current):
                    raise self._loss()
                if held and not holder_has_ended(held):
                    if held.ends_in(self._clock.now()) <= 0:
                        raise self._refusal(held)
                    return held.holder
            self._write(current.version, current.notes.with_reservation(self._holder, None))
            self._reservation = None
        return None

    def must_not_be_lost(self) -> None:
        """Raise LeaseLostError if it is known that this run cannot get the Lease back."""
        with suppress(ScalerError):
            self._renew_if_overdue()
        if self._why_lost:
            raise self._loss()

    def _renew_if_overdue(self) -> None:
        """Renew the Lease if the thread that does so has missed a turn."""
        renewal_interval = self._duration_seconds / _RENEWALS_PER_DURATION
        if self._seconds_since_renewal() > 2 * renewal_interval:
            self.renew()

    def _loss(self) -> LeaseLostError:
        return LeaseLostError(
            f"{self._why_lost}; aborting the run", hint="check what the other run did, then run the same command again"
        )

    def must_hold(self) -> None:
        """Raise LockedError if another run holds the Lease, or if it expired because it could not be renewed."""
        renewal_failure = ""
        hint = "check that the API answers"
        try:
            self._renew_if_overdue()
        except ScalerError as e:
            renewal_failure = f": {e.message}"
            if isinstance(e, EtcdFullError):
                hint = e.hint
        if self._why_lost:
            raise self._loss()
        if self.is_lent:
            raise LockedError(f"this run has lent the lease of cluster {self._cluster} to other runs")
        if self._seconds_since_renewal() >= self._duration_seconds:
            raise LockedError(
                f"the lease of cluster {self._cluster} could not be renewed for {self._seconds_since_renewal():.0f} s"
                f" and has expired{renewal_failure}; aborting the run",
                hint=f"{hint}, then run the same command again",
            )

    def seconds_left(self) -> float:
        """Return the time until the Lease or the reservation expires, unless it is renewed."""
        return 0.0 if self._why_lost else self._duration_seconds - self._seconds_since_renewal()

    def release(self) -> None:
        """Release the Lease if this run still holds it; raises UnreachableError if the API does not answer."""
        with self._mutex:
            # Even an attempt that failed may have acquired the Lease, if only its response was lost.
            if not self._tried_to_acquire or self._why_lost:
                return
            for attempt in range(1, _RELEASE_ATTEMPTS + 1):
                try:
                    self._free_if_ours()
                except LeaseChangedError:
                    # Another run wrote the Lease, or this run did and the response was lost.
                    self._drop_cached_lease()
                except UnreachableError:
                    if attempt == _RELEASE_ATTEMPTS:
                        raise
                    self._drop_cached_lease()
                else:
                    return

    def _free_if_ours(self) -> None:
        """Free the Lease if this run is its holder, or remove its reservation, and stop the renewals."""
        held = self._cached_lease or lease.inspect(self._kube)
        if held and self._is_ours(held):
            lease.free(self._kube, held)
        elif self._reservation:
            lease.edit_notes(self._kube, lambda current: current.notes.with_reservation(self._holder, None))
        self._reservation = None
        self._drop_cached_lease()

    def _drop_cached_lease(self) -> None:
        """Drop the cached Lease, so that renewals stop and a further attempt to free it reads it from the cluster."""
        self._cached_lease = None

    def _is_ours(self, held: Held) -> bool:
        """Return whether this run is the holder."""
        return held.holder.identity == self._holder.identity

    def _write(self, version: str, notes: LeaseNotes) -> None:
        """Write this run as the holder if the Lease still has ``version``."""
        # Take the time before the request, so that this run sees the Lease expire before other clients do.
        sent_at = self._read_clocks()
        # The write may succeed although its response is lost, so ``release`` must check the Lease from now on.
        self._tried_to_acquire = True
        self._is_stop_requested |= self._holder.run in notes.stops
        now = self._clock.now()
        self._cached_lease = lease.write(self._kube, self._holder, self._duration_seconds, now, version, notes)
        self._renewed_at = sent_at

    def _read_clocks(self) -> tuple[float, float]:
        """Return the seconds of the monotonic clock and of the wall clock."""
        return self._clock.monotonic(), self._clock.now().timestamp()

    def _seconds_since_renewal(self) -> float:
        """Return the seconds since the last renewal, by both clocks: the monotonic one stops during a suspend."""
        monotonic_now, wall_now = self._read_clocks()
        monotonic_then, wall_then = self._renewed_at
        return max(monotonic_now - monotonic_then, wall_now - wall_then)

    def _refusal(self, held: Held) -> LockedError:
        """Return the error for a Lease that another run holds; the hint depends on whether it has expired."""
        now = self._clock.now()
        hint = "that run was killed or has lost its connection"
        if held.ends_in(now) > 0:
            stop = held.holder.wait_or_stop_hint if held.holder.run else "wait until that run has ended"
            hint = f"{stop}; if its process no longer exists"
        return LockedError(f"cluster {self._cluster} is being changed: {held.describe(now)}", hint=f"{hint}: {UNLOCK}")


@contextmanager
def hold_lease(
    lease: Lease, seconds: int, holder_has_ended: Callable[[Held], bool], warn: Callable[[str], None]
) -> Iterator[None]:
    """Acquire the Lease, renew it in a thread, and release it at the end; ``seconds`` is its duration."""
    ended = threading.Event()

    def renew() -> None:
        """Renew the Lease periodically until the run has ended."""
        renewal_interval = seconds / _RENEWALS_PER_DURATION
        wait_seconds = renewal_interval
        while not ended.wait(wait_seconds):
            wait_seconds = renewal_interval
            try:
                lease.renew()
            except ScalerError:
                # The API may not answer for a moment while masters are changed: retry until the Lease expires.
                wait_seconds = renewal_interval / 4

    thread = threading.Thread(target=renew, daemon=True)
    try:
        lease.take(holder_has_ended)
        thread.start()
        yield
    finally:
        ended.set()
        try:
            lease.release()
        except ScalerError as e:
            warn(f"the lease could not be released ({e.message}); it expires within {seconds} s")
