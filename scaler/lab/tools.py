"""What every part of the lab uses: run a program, with LabError if it fails, and wait with a timeout."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.clock import SystemClock, wait_while
from scaler.clients.local.process import Completed, ProcessError, run
from scaler.clients.timeouts import scaled
from scaler.errors import LabError

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

_POLL_SECONDS = 0.03
_RETRY = "check the load and the free memory of this machine, then run the same command again"


def do(
    argv: Sequence[str],
    *,
    stdin: str = "",
    timeout: float = 60,
    check: bool = True,
    env: Mapping[str, str] | None = None,
    hint: str = "",
) -> Completed:
    """Run a program of this machine for the lab. If it fails, raise LabError with ``hint``."""
    try:
        return run(argv, stdin=stdin, timeout=timeout, check=check, env=env)
    except ProcessError as e:
        raise LabError(e.message, hint=hint) from e


def within(seconds: float, condition: Callable[[], bool], *, every: float = _POLL_SECONDS) -> bool:
    """Wait at most ``seconds`` until ``condition`` holds; return whether it does."""
    return not wait_while(SystemClock(), lambda: not condition(), timeout=seconds, every=every)


def wait_until(
    condition: Callable[[], bool], what: str, *, timeout: float, every: float = _POLL_SECONDS, hint: str = _RETRY
) -> None:
    """Wait until ``condition`` holds, which ``what`` says in words; raises LabError after ``timeout`` seconds."""
    if not within(timeout, condition, every=every):
        raise LabError(f"timed out after {scaled(timeout):g} s waiting until {what}", hint=hint)
