"""Run a long program on this machine and read its output line by line. It always has a timeout and never a shell."""

from __future__ import annotations

import os
import signal
import subprocess
import threading
from collections import deque
from contextlib import suppress
from itertools import count
from typing import TYPE_CHECKING

from scaler.errors import LabError

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from pathlib import Path

TAIL = 20
EVERY = 100


def count_packages(report: Callable[[int, str], None]) -> Callable[[str], None]:
    """Return a callback for ``stream`` that reports every hundredth line with its number."""
    numbers = count(1)

    def on_line(line: str) -> None:
        if (number := next(numbers)) % EVERY == 0:
            report(number, line)

    return on_line


def stream(
    argv: Sequence[str],
    on_line: Callable[[str], None],
    *,
    timeout: float,
    env: Mapping[str, str] | None = None,
    cwd: Path | None = None,
) -> None:
    """Run ``argv`` and call ``on_line`` with each line of its output. A LabError has the last lines."""
    name = " ".join(argv[:2])
    tail: deque[str] = deque(maxlen=TAIL)
    # After an error, Go goes on and prints the names of hundreds of other packages.
    messages: deque[str] = deque(maxlen=TAIL)
    overran = threading.Event()
    try:
        # A session of its own, so that a timeout or an interrupt also kills the program's children.
        process = subprocess.Popen(
            list(argv),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
            env={**os.environ, **env} if env is not None else None,
            cwd=cwd,
            start_new_session=True,
        )
    except FileNotFoundError as e:
        raise LabError(f"{name}: not found on this machine ({e.filename})") from e

    def end() -> None:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)

    def overrun() -> None:
        overran.set()
        end()

    deadline = threading.Timer(timeout, overrun)
    deadline.daemon = True
    deadline.start()
    try:
        for raw in process.stdout or ():
            line = raw.rstrip("\n")
            (messages if " " in line else tail).append(line)
            on_line(line)
        process.wait()
    except BaseException:
        end()
        process.wait()
        raise
    finally:
        deadline.cancel()
        if process.stdout is not None:
            process.stdout.close()
    if overran.is_set():
        raise LabError(f"{name}: no end after {timeout:g} s")
    if process.returncode != 0:
        last = "\n".join(messages or tail) or "no output"
        raise LabError(f"{name}: exit status {process.returncode}, its last lines:\n{last}")
