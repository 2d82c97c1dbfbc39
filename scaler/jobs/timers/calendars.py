"""Compute the calendar expressions of the jobs' timers, and their next times."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING

from scaler.errors import InputError
from scaler.jobs import due
from scaler.jobs.schedule import formats, systemd, time_zones

if TYPE_CHECKING:
    from collections.abc import Sequence
    from datetime import datetime

    from scaler.jobs.model import NamedJob
    from scaler.jobs.service import ClusterJobs


def of_job(known: ClusterJobs, named: NamedJob, now: datetime, years: int = time_zones.YEARS) -> tuple[str, ...]:
    """Return the calendar expressions of the job's timer: its schedule, and replacements for skipped times.

    The replacements are those of the next ``years``. Raises InputError, with the job's name, for an invalid schedule.
    """
    try:
        schedule = formats.for_systemd(named.job.schedule)
    except InputError as e:
        raise InputError(f"{known.path}: jobs.{named.name}: {e.message}", hint=e.hint) from e
    expressions = systemd.in_zone(schedule, named.time_zone)
    if named.job.missed == "skip":
        return expressions
    return expressions + time_zones.catch_up_times(schedule, named.time_zone, now, years)


def next_times(known: ClusterJobs, named: NamedJob, now: datetime, count: int) -> list[datetime]:
    """Return the next times at which the job runs."""
    expressions = of_job(known, named, now, years=1)
    if named.job.window or named.job.skip_dates:
        return list(islice(due.times(named, now), count))
    times: set[datetime] = set()
    for expression in expressions:
        times.update(islice(systemd.elapses(expression, now), count))
    return sorted(times)[:count]


def next_times_of(known: ClusterJobs, jobs: Sequence[NamedJob], now: datetime, count: int) -> dict[str, list[datetime]]:
    """Return the next times of each job."""
    return {named.name: next_times(known, named, now, count) for named in jobs}
