"""The clock, which is passed to all code that needs the time. Only this module sleeps."""

from __future__ import annotations

import math
import sys
import time
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Protocol

from scaler.clients.timeouts import scaled
from scaler.errors import ScalerError

if TYPE_CHECKING:
    from collections.abc import Callable


class Clock(Protocol):
    """The clock that steps and the engine use."""

    def now(self) -> datetime:
        """Return the time, in UTC."""

    def monotonic(self) -> float:
        """Return the seconds of a clock that never goes back."""

    def sleep(self, seconds: float) -> None:
        """Wait for ``seconds``."""


class SystemClock:
    """The clock of this machine."""

    def now(self) -> datetime:
        """Return the time, in UTC."""
        return datetime.now(UTC)

    def monotonic(self) -> float:
        """Return the seconds of a clock that never goes back."""
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        """Wait for ``seconds``."""
        time.sleep(seconds)


def difference(clock: Clock, ask: Callable[[], float]) -> float:
    """Return the minimum difference in seconds between ``clock`` and the clock whose time ``ask`` returns."""
    before = clock.now().timestamp()
    other = ask()
    after = clock.now().timestamp()
    return max(0.0, abs(other - (before + after) / 2) - (after - before) / 2)


def retry[T](
    clock: Clock,
    work: Callable[[], T],
    *,
    when: Callable[[ScalerError], bool],
    seconds: float = math.inf,
    attempts: int = sys.maxsize,
    pause: Callable[[int], float] = lambda _: 1.0,
) -> T:
    """Return the result of ``work``; repeat it while it fails with an error for which ``when`` is true.

    It raises the last error ``seconds`` (scaled) after the first one, or after ``attempts``. ``pause`` returns the
    seconds to wait after the attempt with that number; they are added to the error's ``retry_after``. If that ends
    after the deadline, the error is raised at once.
    """
    deadline, attempt = math.inf, 0
    while True:
        try:
            return work()
        except ScalerError as e:
            attempt, now = attempt + 1, clock.monotonic()
            deadline = min(deadline, now + scaled(seconds))
            if not when(e) or now + e.retry_after >= deadline or attempt >= attempts:
                raise
            clock.sleep(e.retry_after + pause(attempt))


def wait_while[T](clock: Clock, problem: Callable[[], T], *, timeout: float, every: float) -> T:
    """Call ``problem`` every ``every`` seconds until it reports none, for at most ``timeout`` seconds, scaled.

    Return its last result: empty, false or None if the wait succeeded, else the reason why it did not.
    """
    deadline = clock.monotonic() + scaled(timeout)
    while (reason := problem()) and clock.monotonic() < deadline:
        clock.sleep(every)
    return reason
