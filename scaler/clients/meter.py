"""Report the bytes of a transfer and the time that is left."""

from __future__ import annotations

import threading
import time
from typing import TYPE_CHECKING

from scaler.model.base import Gauge

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

_EVERY_SECONDS = 1.0


class Meter:
    """Count bytes, also from several threads, and ``report`` them after ``what``, at most once a second."""

    def __init__(self, what: str, report: Callable[[str], None], now: Callable[[], float] = time.monotonic) -> None:
        self._what, self._report, self._now = what, report, now
        self._guard = threading.Lock()
        self._began = self._reported = 0.0
        self.total = self.done = 0

    def expect(self, size: int) -> None:
        """Add ``size`` bytes to the total; the first call starts the clock."""
        with self._guard:
            if not self.total:
                self._began = self._reported = self._now()
            self.total += size

    def count(self, blocks: Iterable[bytes]) -> Iterator[bytes]:
        """Yield ``blocks``, and count each one as transferred when the next is requested."""
        for block in blocks:
            yield block
            self.add(len(block))

    def add(self, size: int) -> None:
        """Count ``size`` bytes as transferred; after the last one, erase what was reported."""
        with self._guard:
            self.done += size
            now = self._now()
            if self.done >= self.total:
                if self._reported > self._began:
                    self._report(Gauge())
            elif self.done and now - self._reported >= _EVERY_SECONDS:
                self._reported = now
                left = _duration((self.total - self.done) * (now - self._began) / self.done)
                self._report(Gauge(f"{self._what}: {self.done / 1e6:.0f} of {self.total / 1e6:.0f} MB ({left} left)"))


def _duration(seconds: float) -> str:
    minutes, rest = divmod(round(seconds), 60)
    return f"{minutes} min {rest} s" if minutes else f"{rest} s"
