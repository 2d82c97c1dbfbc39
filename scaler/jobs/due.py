"""Compute when a job runs, by its schedule, window and dates, and whether a later job has superseded it.

Schedules are read on the wall clock of the job's time zone.
"""

from __future__ import annotations

from datetime import UTC, datetime, time, timedelta
from functools import cache
from typing import TYPE_CHECKING
from zoneinfo import ZoneInfo

from oncalendar import BaseIterator

from scaler.errors import InputError
from scaler.jobs import dates
from scaler.jobs.actions import Scale
from scaler.jobs.guards import outside_window
from scaler.jobs.schedule import formats, systemd, time_zones

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from scaler.jobs.model import NamedJob

_SECOND, _DAY = timedelta(seconds=1), timedelta(days=1)
# A job that has missed its time by more than this counts as due now.
_LONGEST_GAP = timedelta(days=400)
# A CronJob is started by the clock of another machine.
_CLOCK_SKEW = timedelta(seconds=30)
# The search ends after this many excluded times in a row; each day has at most two.
_TRIES = 800


@cache
def _expressions(text: str) -> tuple[str, ...]:
    """Return a schedule as calendar expressions; none if it is invalid, so that it stops no other job."""
    try:
        return formats.for_systemd(text)
    except InputError:
        return ()


def _wall_clock(named: NamedJob, moment: datetime) -> datetime:
    return moment.astimezone(ZoneInfo(named.time_zone)).replace(tzinfo=None, fold=0)


def _first_after(named: NamedJob, after: datetime) -> datetime | None:
    """Return the next time of the job's timer, in UTC. A time that the clock repeats counts once."""
    zone, wall = ZoneInfo(named.time_zone), _wall_clock(named, after)
    while True:
        following = (next(BaseIterator(expression, wall), None) for expression in _expressions(named.job.schedule))
        first = min(filter(None, following), default=None)
        if first is None:
            return None
        wall = first
        moment = wall.replace(tzinfo=zone).astimezone(UTC)
        if _wall_clock(named, moment) != wall:
            # The clock skips this time.
            if named.job.missed == "skip":
                continue
            gap = next(time_zones.gaps(named.time_zone, moment - _DAY))
            moment = gap.end.replace(tzinfo=zone).astimezone(UTC)
        if moment > after:
            return moment


def last_time(named: NamedJob, now: datetime) -> datetime:
    """Return the last time of the job's schedule up to ``now``."""
    last, low, high = now, now - _LONGEST_GAP, now
    # The library only searches forwards, so this is a binary search.
    while high - low >= _SECOND / 2:
        middle = low + (high - low) / 2
        following = _first_after(named, middle)
        if following and following <= now:
            last = low = following
        else:
            high = middle
    return last


def time_of_timer(named: NamedJob, schedules: Iterable[tuple[str, str]], now: datetime) -> datetime:
    """Return the time for which the job's timer has started it ``now``; after a boot, that can be days ago.

    A timer that was not installed again still has one of the job's earlier ``schedules``, each with its time zone.
    """
    due = last_time(named, now + _CLOCK_SKEW)
    for text, zone in schedules:
        earlier = named.model_copy(update={"time_zone": zone, "job": named.job.model_copy(update={"schedule": text})})
        recent = _first_after(earlier, now - systemd.TIMER_DELAY - timedelta(seconds=named.job.random_delay))
        if recent and recent <= now + _CLOCK_SKEW:
            due = max(due, recent)
    return min(due, now)


def why_skipped_date(named: NamedJob, moment: datetime) -> str:
    """Return why the job does not run on the date of ``moment``; empty if it does."""
    day = _wall_clock(named, moment).date()
    return f"{day} is one of its skip_dates" if dates.is_in_periods(day, named.job.skip_dates) else ""


def _next_opening(named: NamedJob, after: datetime) -> datetime:
    """Return the next midnight, or the next time of day at which the job's window opens."""
    wall, zone = _wall_clock(named, after), ZoneInfo(named.time_zone)
    opening = datetime.combine(wall.date(), named.job.window.not_before if named.job.window else time())
    if opening <= wall:
        opening = datetime.combine(wall.date() + _DAY, time())
    return opening.replace(tzinfo=zone).astimezone(UTC)


def times(named: NamedJob, after: datetime) -> Iterator[datetime]:
    """Yield the times of the job's timer that its window and its dates allow."""
    delay, excluded = timedelta(seconds=named.job.random_delay), 0
    while excluded < _TRIES and (due := _first_after(named, after)):
        opening = _next_opening(named, due)
        # The random delay can move the start into the window.
        starts = (due, min(opening, due + delay), due + delay)
        is_closed = all(outside_window(named.job.window, start, named.time_zone) for start in starts)
        if is_closed or why_skipped_date(named, due):
            after, excluded = max(due, opening - delay - _SECOND), excluded + 1
        else:
            yield due
            after, excluded = due, 0


def why_superseded(named: NamedJob, others: Iterable[NamedJob], due: datetime, now: datetime) -> str:
    """Return which job has replaced the size that ``named`` had for the time ``due``; empty if none has by ``now``."""
    action = named.job.action
    if not isinstance(action, Scale):
        return ""
    later: dict[datetime, str] = {}
    for other in others:
        replaces = isinstance(other.job.action, Scale) and other.job.action.supersedes(action)
        if replaces and other.job.enabled and other.name != named.name:
            first = next(times(other, due), None)
            if first and first <= now:
                later[first] = other.name
    if not later:
        return ""
    latest = max(later)
    when = f"{_wall_clock(named, latest):%a %Y-%m-%d %H:%M} in {named.time_zone}"
    return f"superseded by job {later[latest]}, which was due later, on {when}"
