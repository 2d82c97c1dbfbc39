"""Handle signals during a run: the first one requests a stop, the second one aborts what can be aborted."""

from __future__ import annotations

import signal
import threading
from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from types import FrameType

    from scaler.errors import ScalerError

# SIGINT: Ctrl-C. SIGTERM: from systemd, or to stop a scheduled job. SIGHUP: the terminal or connection was closed.
SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class EndOfRun(BaseException):
    """End the run with ``error`` in the middle of a step: no step handles it, and nothing is rolled back."""

    def __init__(self, error: ScalerError) -> None:
        super().__init__(error.message)
        self.error = error


class Interrupts:
    """Count the signals; they interrupt only ``abortable`` code, so that locks are always released."""

    def __init__(self) -> None:
        self.signal_count = 0
        self._abortable = False
        self._on_first_signal: Callable[[], None] = lambda: None

    @contextmanager
    def listening(self) -> Iterator[None]:
        """Handle the signals inside this context, if it runs in the main thread; under nohup, SIGHUP stays ignored."""
        if threading.current_thread() is not threading.main_thread():
            yield
            return
        previous_handlers = {number: signal.getsignal(number) for number in SIGNALS}
        handled = list(SIGNALS)
        if previous_handlers[signal.SIGHUP] == signal.SIG_IGN:
            handled.remove(signal.SIGHUP)
        for number in handled:
            signal.signal(number, self._receive)
        try:
            yield
        finally:
            for number in handled:
                signal.signal(number, previous_handlers[number])

    @contextmanager
    def abortable(self, on_first_signal: Callable[[], None]) -> Iterator[None]:
        """In this context, the first signal calls ``on_first_signal``, and the second raises KeyboardInterrupt."""
        self._on_first_signal = on_first_signal
        self._abortable = True
        try:
            yield
        finally:
            self._abortable = False

    def _receive(self, number: int, _frame: FrameType | None) -> None:
        if number == signal.SIGHUP:
            # A closed terminal may send it twice, through the shell and the kernel, and nobody wants an abort by it.
            self.request_stop()
        else:
            self.on_signal()

    def request_stop(self) -> None:
        """Act like a first signal, however often it is called."""
        if not self.signal_count:
            self.signal_count = 1
            self._on_first_signal()

    def on_signal(self) -> None:
        """Count one signal: the first one requests a stop, and any later one aborts the code that allows it."""
        self.signal_count += 1
        if self.signal_count == 1:
            self._on_first_signal()
        elif self._abortable:
            raise KeyboardInterrupt
