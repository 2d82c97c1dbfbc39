"""Read systemd's calendar expressions, and compute their times. This needs no systemd."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from oncalendar import BaseIterator, OnCalendarError, TzIterator

from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

# The maximum delay of a timer: its accuracy, and the time to start a job on a busy machine.
TIMER_DELAY = timedelta(minutes=5)
# oncalendar needs a start, even if it only parses.
_ANY_TIME = datetime(2026, 1, 1, tzinfo=UTC)
# oncalendar and systemd give these different times: "*-*~1..6/2" and "*:5..5/2".
_AMBIGUOUS_STEP = re.compile(r"~\S*\.\.\d+/|\b0*(\d+)\.\.0*\1/")
_FIELD = re.compile(r"[\d.,/]+")
_OPEN_STEP = re.compile(r"(\d+)/\d+")


def parse(expression: str) -> BaseIterator:
    """Return the values of each field of an expression without a time zone; raises InputError if it is invalid."""
    try:
        fields = BaseIterator(expression, _ANY_TIME)
        _check_steps(expression)
    except OnCalendarError as e:
        raise InputError(
            f"schedule {expression!r}: is not a systemd calendar expression that scaler supports ({e})",
            hint="like 'Mon..Fri 22:00', or cron's five fields, like '0 22 * * 1-5'",
        ) from e
    return fields


def _check_steps(expression: str) -> None:
    """Refuse the steps that oncalendar accepts and systemd does not: it would read ``*:0/90`` as hourly."""
    if _AMBIGUOUS_STEP.search(expression):
        raise OnCalendarError("Ambiguous range with a step: list its values")
    for field in _FIELD.finditer(expression):
        before, after = expression[: field.start()], expression[field.end() :]
        for item in filter(None, map(_OPEN_STEP.fullmatch, field[0].split(","))):
            with_step = BaseIterator(before + item[0] + after, _ANY_TIME)
            without_step = BaseIterator(before + item[1] + after, _ANY_TIME)
            # A step after ~ can end on day 0, which is no day.
            with_step.days.discard(0)
            if vars(with_step) == vars(without_step):
                raise OnCalendarError(f"The step of {item[0]} is too large for its field")


def in_zone(expressions: Iterable[str], zone: str) -> tuple[str, ...]:
    """Return the expressions with the time zone appended."""
    return tuple(f"{expression} {zone}" for expression in expressions)


def elapses(expression: str, after: datetime) -> Iterator[datetime]:
    """Yield the next times of a valid expression with a time zone, in UTC."""
    start = after.astimezone(UTC)
    # In an hour that the clock repeats, oncalendar returns the times of the first pass.
    return (time for time in TzIterator(expression, start) if time > start)
