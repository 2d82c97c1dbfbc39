"""Check and evaluate systemd calendar expressions with systemd-analyze, so that the times are the timer's own."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from itertools import islice
from typing import TYPE_CHECKING

from oncalendar import OnCalendarError, TzIterator

from scaler.errors import InputError
from scaler.gateways import units
from scaler.gateways.process import Completed, ProcessError, run

if TYPE_CHECKING:
    from collections.abc import Sequence

# "Next elapse: Sun 2026-10-25 00:30:00 UTC", and "Iter. #2: …" for the times after it.
_TIMES = re.compile(r"(?:Next elapse|Iter\. #\d+|Iteration #\d+): \w+ (\d{4}-\d\d-\d\d \d\d:\d\d:\d\d) UTC")
_PROGRAM = "systemd-analyze"
# The first version with --base-time.
_BASE_TIME = 244


def check(schedule: str, expressions: Sequence[str]) -> None:
    """Raise InputError if systemd does not accept an expression; ``schedule`` is what the operator wrote."""
    for expression in expressions:
        result = _analyze([expression])
        if result.status != 0:
            why = result.err.strip().rpartition(": ")[2] or "unknown"
            raise InputError(
                f"schedule {schedule!r}: is not a calendar expression of systemd's ({why})",
                hint="like 'Mon..Fri 22:00', or cron's five fields, like '0 22 * * 1-5'",
            )


def normalized(expression: str) -> str:
    """Return ``expression`` in systemd's normalized form, like ``Mon..Fri *-*-* 20:00:00``."""
    check(expression, [expression])
    return _analyze([expression]).out.partition("Normalized form: ")[2].partition("\n")[0]


def following(expression: str, after: datetime, count: int = 1) -> list[datetime]:
    """Return the next ``count`` times of ``expression`` after a moment, or fewer if there are no more."""
    if (units.systemd_version() or _BASE_TIME) < _BASE_TIME:
        return _computed(expression, after, count)
    base = after.astimezone(UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
    result = _analyze([f"--iterations={count}", f"--base-time={base}", expression])
    if result.status != 0:
        raise InputError(f"{expression!r} is not a calendar expression of systemd's: {result.err.strip()}")
    return [datetime.fromisoformat(item).replace(tzinfo=UTC) for item in _TIMES.findall(result.out)]


def _computed(expression: str, after: datetime, count: int) -> list[datetime]:
    """Return the next times without systemd, whose older versions only know the first time from now on."""
    try:
        return [time.astimezone(UTC) for time in islice(TzIterator(normalized(expression), after), count)]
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
