"""Compute the calendar expressions of the jobs' timers, and their next times."""

from __future__ import annotations

from functools import cache
from itertools import chain, islice
from typing import TYPE_CHECKING

from scaler.errors import InputError
from scaler.jobs import due
from scaler.jobs.schedule import formats, systemd, time_zones

if TYPE_CHECKING:
    from collections.abc import Sequence
    from datetime import datetime

    from scaler.jobs.model import NamedJob
    from scaler.jobs.service import ClusterJobs


def _must_be_valid(known: ClusterJobs, named: NamedJob) -> None:
    """Raise InputError, with the job's name, if systemd does not accept its schedule."""
    try:
        calendars = formats.for_systemd(named.job.schedule)
        systemd.check(named.job.schedule, calendars)
    except InputError as e:
        raise InputError(f"{known.path}: jobs.{named.name}: {e.message}", hint=e.hint) from e


def of_job(known: ClusterJobs, named: NamedJob, now: datetime) -> tuple[str, ...]:
    """Return the calendar expressions of the job's timer: its schedule, and replacements for skipped times."""
    _must_be_valid(known, named)
    return of_jobs([named], now, time_zones.YEARS)[named.name]


def of_jobs(jobs: Sequence[NamedJob], now: datetime, years: int = 1) -> dict[str, tuple[str, ...]]:
    """Return the calendar expressions of each job's timer, with the clock changes of the next ``years``."""
    schedules = {named.name: formats.for_systemd(named.job.schedule) for named in jobs}
    in_utc = systemd.in_zone(chain.from_iterable(schedules.values()), "UTC")
    # One process of systemd computes the next time of all jobs.
    elapses_after = cache(lambda after: systemd.elapses(in_utc, after))

    def next_time(expression: str, after: datetime) -> datetime | None:
        return next(iter(elapses_after(after)[expression]), None)

    timers = {named.name: systemd.in_zone(schedules[named.name], named.time_zone) for named in jobs}
    for named in jobs:
        if named.job.missed != "skip":
            timers[named.name] += time_zones.catch_up_times(
                schedules[named.name], named.time_zone, now, next_time, years
            )
    return timers


def next_times(known: ClusterJobs, named: NamedJob, now: datetime, count: int) -> list[datetime]:
    """Return the job's next times."""
    return next_times_of(known, [named], now, count)[named.name]


def next_times_of(known: ClusterJobs, jobs: Sequence[NamedJob], now: datetime, count: int) -> dict[str, list[datetime]]:
    """Return the next times at which each job runs, without a process for each."""
    try:
        timers = of_jobs(jobs, now)
        elapses = systemd.elapses(chain.from_iterable(timers.values()), now, count)
    except InputError:
        # For an error that names the job.
        for named in jobs:
            _must_be_valid(known, named)
        raise
    times = {}
    for named in jobs:
        if (named.job.window or named.job.skip_dates) and due.is_computable(named):
            times[named.name] = list(islice(due.times(named, now), count))
        else:
            all_times = chain.from_iterable(elapses[expression] for expression in timers[named.name])
            times[named.name] = sorted(set(all_times))[:count]
    return times
