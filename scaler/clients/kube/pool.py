"""Keep connections to API servers open for a moment, for the reads that follow each other."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Hashable

    import httpx2 as httpx

# Counted from the start of a connection, used or not: a load balancer cannot move it off a backend that drains.
LIFETIME_SECONDS = 2.0

_GUARD = threading.Lock()
_IDLE: list[PooledConnection] = []


class PooledConnection:
    """A connection that one thread uses at a time; those with the same ``key`` can replace each other."""

    def __init__(self, key: Hashable, transport: httpx.BaseTransport) -> None:
        self.key, self.transport = key, transport
        self._expired = False
        timer = threading.Timer(LIFETIME_SECONDS, self._expire)
        timer.daemon = True
        timer.start()

    def release(self) -> None:
        """Offer the connection to the next request, or close it if its lifetime is over."""
        with _GUARD:
            if self._expired:
                self.transport.close()
            else:
                _IDLE.append(self)

    def _expire(self) -> None:
        with _GUARD:
            self._expired = True
            if self in _IDLE:
                _IDLE.remove(self)
                self.transport.close()


def take(key: Hashable) -> PooledConnection | None:
    """Return the idle connection with ``key`` that was used last, if there is one."""
    with _GUARD:
        found = next((each for each in reversed(_IDLE) if each.key == key), None)
        if found:
            _IDLE.remove(found)
        return found
