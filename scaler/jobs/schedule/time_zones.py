"""Find the times that a time zone's clock skips or repeats, so that a job runs once for each of its times."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from functools import cache
from typing import TYPE_CHECKING, NamedTuple
from zoneinfo import ZoneInfo, available_timezones

from scaler.jobs.schedule.systemd import TIMER_DELAY, elapses

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

UTC_NAMES = frozenset({"UTC", "Etc/UTC", "Etc/UCT", "Etc/Universal", "Etc/Zulu", "UCT", "Universal", "Zulu"})
# The number of years for which clock changes are computed. Later ones are uncertain, since time zones change.
YEARS = 5
_HOUR = timedelta(hours=1)
_SECOND = timedelta(seconds=1)
# No clock changes twice within this time.
_SEARCH_STEP = timedelta(hours=6)


@cache
def zones() -> frozenset[str]:
    """Return the names of this machine's time zones; finding them reads hundreds of files."""
    return frozenset(available_timezones())


class Gap(NamedTuple):
    """A period that the clock skips, in local time."""

    start: datetime
    end: datetime


def gaps(zone: str, after: datetime, years: int = YEARS) -> Iterator[Gap]:
    """Yield each period that the zone's clock skips in the next ``years``."""
    local = ZoneInfo(zone)
    moment = after.astimezone(UTC).replace(minute=0, second=0, microsecond=0)
    last_moment = after + timedelta(days=366 * years)
    while moment < last_moment:
        leap = _offset(local, moment + _SEARCH_STEP) - _offset(local, moment)
        if leap > timedelta(0):
            change = _moment_of_change(local, moment, moment + _SEARCH_STEP)
            end = change.astimezone(local).replace(tzinfo=None)
            yield Gap(end - leap, end)
        moment += _SEARCH_STEP


@cache
def _cached_gaps(zone: str, after: datetime, years: int) -> tuple[Gap, ...]:
    return tuple(gaps(zone, after, years))


def _offset(zone: ZoneInfo, moment: datetime) -> timedelta:
    return moment.astimezone(zone).utcoffset() or timedelta(0)


def _moment_of_change(zone: ZoneInfo, low: datetime, high: datetime) -> datetime:
    """Return the first second with the new offset."""
    before = _offset(zone, low)
    while high - low > timedelta(seconds=1):
        middle = low + (high - low) // 2
        low, high = (middle, high) if _offset(zone, middle) == before else (low, middle)
    return high.replace(microsecond=0)


def catch_up_times(expressions: Sequence[str], zone: str, after: datetime, years: int = YEARS) -> tuple[str, ...]:
    """Return a calendar expression for the end of each gap in which one of ``expressions`` would be due."""

    def skips_a_time(gap: Gap) -> bool:
        return any(_needs_catch_up(expression, gap) for expression in expressions)

    missed = filter(skips_a_time, _cached_gaps(zone, after, years))
    return tuple(f"{gap.end:%Y-%m-%d %H:%M:%S} {zone}" for gap in missed)


def _needs_catch_up(expression: str, gap: Gap) -> bool:
    """Return whether ``expression`` is due in ``gap``, and not again within an hour after it."""
    # Local times are read as UTC, which skips nothing, so the times in the gap are found too.
    in_utc = f"{expression} UTC"
    start = gap.start.replace(tzinfo=UTC)
    end = gap.end.replace(tzinfo=UTC)
    due = next(elapses(in_utc, start - _SECOND), None)
    if due is None or due >= end:
        return False
    due_again = next(elapses(in_utc, end - _SECOND), None)
    return due_again is None or due_again - end > _HOUR


def is_repeated_time(previous: datetime | None, now: datetime, zone: str, delay: timedelta) -> bool:
    """Return whether the clock was set back, and ``now`` has the same local time as the ``previous`` run.

    systemd itself runs such a time only once, except if the timer was restarted in between.
    """
    if previous is None:
        return False
    local_now = now.astimezone(ZoneInfo(zone))
    local_previous = previous.astimezone(ZoneInfo(zone))
    # ``fold`` is 1 in the second pass through a repeated hour.
    if not local_now.fold or local_previous.fold:
        return False
    difference = local_now.replace(tzinfo=None) - local_previous.replace(tzinfo=None)
    return abs(difference) <= TIMER_DELAY + delay
