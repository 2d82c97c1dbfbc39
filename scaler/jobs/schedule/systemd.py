"""Ask systemd whether it accepts a calendar expression, and when that elapses."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta
from itertools import islice
from typing import TYPE_CHECKING

from oncalendar import OnCalendarError, TzIterator

from scaler.errors import InputError
from scaler.gateways.local import units
from scaler.gateways.local.process import Completed, ProcessError, run

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

# "Next elapse: Sun 2026-10-25 00:30:00 UTC", and "Iter. #2: …" for the times after it.
_TIMES = re.compile(r"(?:Next elapse|Iter\. #\d+|Iteration #\d+): \w+ (\d{4}-\d\d-\d\d \d\d:\d\d:\d\d) UTC")
_PROGRAM = "systemd-analyze"
# The first version with --base-time.
_BASE_TIME = 244
# One process computes at most this many times, so that it ends well within its timeout.
_TIMES_AT_ONCE = 500
# The maximum delay of a timer: its accuracy, and the time to start a job on a busy machine.
TIMER_DELAY = timedelta(minutes=5)


def check(schedule: str, expressions: Sequence[str]) -> None:
    """Raise InputError if systemd does not accept an expression; ``schedule`` is what the operator wrote."""
    for expression in expressions:
        result = _analyze(["--", expression])
        if result.status != 0:
            why = result.err.strip().rpartition(": ")[2] or "unknown"
            raise InputError(
                f"schedule {schedule!r}: is not a systemd calendar expression ({why})",
                hint="like 'Mon..Fri 22:00', or cron's five fields, like '0 22 * * 1-5'",
            )


def normalize(expression: str) -> str:
    """Return ``expression`` in systemd's normalized form, like ``Mon..Fri *-*-* 20:00:00``."""
    check(expression, [expression])
    return _analyze([expression]).out.partition("Normalized form: ")[2].partition("\n")[0]


def in_zone(expressions: Iterable[str], zone: str) -> tuple[str, ...]:
    """Return the expressions with the time zone appended."""
    return tuple(f"{expression} {zone}" for expression in expressions)


def elapses(expressions: Iterable[str], after: datetime, count: int = 1) -> dict[str, list[datetime]]:
    """Return the next times of each expression; one process of systemd computes those of many."""
    is_old = (units.systemd_version() or _BASE_TIME) < _BASE_TIME
    options = [] if is_old else [f"--iterations={count}", f"--base-time={after.astimezone(UTC):%Y-%m-%d %H:%M:%S} UTC"]
    found = {}
    waiting = iter(dict.fromkeys(expressions))
    while batch := list(islice(waiting, max(1, _TIMES_AT_ONCE // count))):
        result = _analyze([*options, "--", *batch])
        answers = result.out.split("Normalized form: ")[1:]
        if result.status != 0 or len(answers) != len(batch):
            raise InputError(f"not a systemd calendar expression: {result.err.strip()}")
        for expression, answer in zip(batch, answers, strict=True):
            times = [datetime.fromisoformat(time).replace(tzinfo=UTC) for time in _TIMES.findall(answer)]
            found[expression] = compute_times(answer.partition("\n")[0], after, count) if is_old else times
    return found


def compute_times(expression: str, after: datetime, count: int) -> list[datetime]:
    """Return the next times without systemd, whose older versions only know the first time from now on."""
    try:
        return [time.astimezone(UTC) for time in islice(TzIterator(expression, after), count)]
    except OnCalendarError as e:
        raise InputError(
            f"the times of {expression!r} cannot be computed with systemd {units.systemd_version()}: {e}",
            hint=f"use a simpler schedule, or a machine with systemd {_BASE_TIME} or later",
        ) from e


def _analyze(argv: Sequence[str]) -> Completed:
    units.require_systemd()
    env = {"TZ": "UTC", "SYSTEMD_COLORS": "0"}
    try:
        return run([_PROGRAM, "calendar", *argv], timeout=20, check=False, env=env)
    except ProcessError as e:
        raise InputError(
            f"cannot compute the schedule: {e.message}", hint="systemd-analyze is part of systemd: install it"
        ) from e
