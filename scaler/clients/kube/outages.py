"""Track the outages of the API that a client has seen, and how long kube-proxy may be out of date after them."""

from __future__ import annotations

import math
import threading
from contextlib import contextmanager
from typing import TYPE_CHECKING

from scaler.errors import UnreachableError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from scaler.clients.clock import Clock

# A failover of the load balancer is shorter, and a watch reconnects at its first attempt.
_SHORTEST_SECONDS = 2.0
# client-go doubles its pause after each failed watch, adds up to as much again, and pauses once more before it lists.
_CATCH_UP_FACTOR = 6
# Each of the two pauses is at most 60 s. It takes as long until client-go begins with short pauses again.
LONGEST_CATCH_UP_SECONDS = 120.0


class ApiOutages:
    """The outages of one cluster's API; threads may share it. A request waits ``seconds_to_wait`` for the API."""

    def __init__(self, clock: Clock) -> None:
        self.seconds_to_wait: Callable[[], float] = lambda: 0.0
        self._clock = clock
        self._lock = threading.Lock()
        # When the first and the last request have failed since the last success.
        self._failures: list[float] = []
        self._recent_seconds = 0.0
        self._ended = -math.inf

    @contextmanager
    def waiting(self, seconds: Callable[[], float]) -> Iterator[None]:
        """In this block, let a request wait ``seconds`` for the API."""
        before, self.seconds_to_wait = self.seconds_to_wait, seconds
        try:
            yield
        finally:
            self.seconds_to_wait = before

    @contextmanager
    def observing(self) -> Iterator[None]:
        """Record whether the request in this block gets a response."""
        try:
            yield
        except UnreachableError:
            with self._lock:
                self._failures = [*self._failures[:1], self._clock.monotonic()]
            raise
        with self._lock:
            failures, self._failures = self._failures, []
        if failures and failures[-1] - failures[0] >= _SHORTEST_SECONDS:
            self.note_outage(self._clock.monotonic() - failures[0])

    def note_outage(self, seconds: float) -> None:
        """Record an outage of ``seconds`` that has ended just now."""
        now = self._clock.monotonic()
        with self._lock:
            follows_another = now - seconds - self._ended < LONGEST_CATCH_UP_SECONDS
            self._recent_seconds = seconds + (self._recent_seconds if follows_another else 0.0)
            self._ended = now

    def catch_up_seconds(self) -> float:
        """Return how much longer kube-proxy may send requests to the endpoints from before the last outage."""
        needed = min(_CATCH_UP_FACTOR * self._recent_seconds, LONGEST_CATCH_UP_SECONDS)
        return max(self._ended + needed - self._clock.monotonic(), 0.0)
