"""Try several ways at overlapping times, so that a silent one costs a short delay instead of its timeout."""

from __future__ import annotations

import threading
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any

from scaler.clients.timeouts import scaled

if TYPE_CHECKING:
    from collections.abc import Callable

# How long a TCP connection is tried alone, before the next way is tried beside it.
HEAD_START_SECONDS = 0.3


class Race:
    """Attempts that run in threads; nothing waits for those that lose."""

    def __init__(self) -> None:
        self._changed = threading.Condition()

    def start[T](self, work: Callable[[], T]) -> Future[T]:
        """Run ``work`` in a thread of its own."""
        attempt: Future[T] = Future()
        attempt.add_done_callback(self._notify)

        def run() -> None:
            try:
                attempt.set_result(work())
            except BaseException as e:  # noqa: BLE001 - attempt.result() raises it
                attempt.set_exception(e)

        threading.Thread(target=run, daemon=True).start()
        return attempt

    def wait(self, condition: Callable[[], object], seconds: float | None = None) -> None:
        """Wait until ``condition`` holds, for at most ``seconds``; it is tested whenever an attempt ends."""
        with self._changed:
            self._changed.wait_for(condition, seconds and scaled(seconds))

    def _notify(self, _attempt: object) -> None:
        with self._changed:
            self._changed.notify_all()


def has_succeeded(attempt: Future[Any]) -> bool:
    """Return whether ``attempt`` has ended without an error."""
    return attempt.done() and attempt.exception() is None


def error_of(attempt: Future[Any]) -> BaseException | None:
    """Return the error of ``attempt``; None if it has succeeded, or still runs."""
    return attempt.exception() if attempt.done() else None
