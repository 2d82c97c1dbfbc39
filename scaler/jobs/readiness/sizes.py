"""Simulate the schedule on the pools, and find the first time at which each job would be refused."""

from __future__ import annotations

from datetime import timedelta
from itertools import islice
from typing import TYPE_CHECKING
from zoneinfo import ZoneInfo

from scaler.cloud.pool_rules import AutoscaledError
from scaler.errors import GuardError, ScalerError
from scaler.jobs import due, guards
from scaler.jobs.actions import AddNode, RemoveNode, Scale
from scaler.jobs.history import Health
from scaler.jobs.readiness.result import (
    JobCheck,
    Passed,
    as_action,
    not_checked,
    result_of,
)
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from datetime import datetime

    from scaler.jobs.model import NamedJob
    from scaler.jobs.readiness.pools import FuturePools

_WEEK = timedelta(days=7)
_SECOND = timedelta(seconds=1)
_MOST_RUNS = 5000
# Relative sizes can lead to a new state at every run.
_MOST_STATES = 500


class _JobGuardError(GuardError):
    """A guard of the job refuses a change that the command would make."""


def check(pools: FuturePools, jobs: Sequence[NamedJob], now: datetime) -> dict[str, JobCheck]:
    """Return a result for each of ``jobs`` that changes a size. A refused job leaves the pools as they are."""
    jobs = [named for named in jobs if isinstance(named.job.action, Scale | AddNode | RemoveNode)]
    found, until = _simulate(pools, jobs, now)
    results = {}
    for named in jobs:
        passed = Passed("sizes", f"the size of job {named.name} is allowed at each time until {until:%Y-%m-%d}")
        unknown = not_checked(f"the size of job {named.name}, which has no known time until {until:%Y-%m-%d}")
        problems = found.get(named.name, [unknown])
        results[named.name] = min(problems, key=lambda problem: result_of(problem) != "refused", default=passed)
    return results


def _simulate(
    pools: FuturePools, jobs: Sequence[NamedJob], now: datetime
) -> tuple[dict[str, list[JobCheck]], datetime]:
    """Return the problems of each job that runs, and the end: a week after each job has run twice."""
    first_times = [time for named in jobs for time in islice(due.times(named, now), 2)]
    end = max([now + _WEEK, *first_times]) + _WEEK
    # The result of each simulated run, by the job's index and the pools before it.
    pools_after: dict[tuple[int, FuturePools], FuturePools] = {}
    found: dict[str, list[JobCheck]] = {}
    # The next time of each job that may change something, by its index.
    starts = {index: next(due.times(named, now), end) for index, named in enumerate(jobs)}
    for _ in range(_MOST_RUNS):
        time, index = min(((time, index) for index, time in starts.items()), default=(end, 0))
        if time >= end or len(pools_after) >= _MOST_STATES:
            break
        del starts[index]
        if (index, pools) not in pools_after:
            pools_after[index, pools], problems = _simulate_run(pools, jobs[index], time)
            found.setdefault(jobs[index].name, []).extend(problems)
        # A job that changes nothing is left out until another one has changed the pools.
        if pools_after[index, pools] != pools:
            pools = pools_after[index, pools]
            for idle in set(range(len(jobs))).difference(starts):
                # Jobs with the same time run in the order of the file.
                after = time - _SECOND if idle > index else time
                starts[idle] = next(due.times(jobs[idle], after), end)
    return found, min(time, end)


def _simulate_run(pools: FuturePools, named: NamedJob, time: datetime) -> tuple[FuturePools, list[JobCheck]]:
    """Return the pools after the job, and its problems."""
    failure = f"job {named.name} would fail on {time.astimezone(ZoneInfo(named.time_zone)):%a %Y-%m-%d %H:%M %Z}"
    try:
        after = _apply(pools, named)
    except ScalerError as e:
        return pools, [Finding.unmet("sizes", f"{failure}: {e.message}", fix=_hint(named, e))]
    return after, list(_risks(pools, after, named, failure))


def _risks(before: FuturePools, after: FuturePools, named: NamedJob, failure: str) -> Iterator[JobCheck]:
    """Yield what goes wrong with a partial size, or once an autoscaler has resized the pool."""
    action = named.job.action
    if not isinstance(action, Scale):
        return
    size = after.size(action)
    wanted = action.allowed_sizes.closest_to(size) if action.allowed_sizes else before.size(action) + action.change
    if size != wanted:
        message = f"{failure}: its hosts allow only a size of {size}, not {wanted}"
        yield Finding.action("sizes", message, fix="put more hosts on standby, or change the size in jobs.yaml")
    for extreme in before.extremes(action):
        try:
            _apply(extreme, named)
        except ScalerError as e:
            # A job's guards are meant for unusual sizes. Other refusals come whenever the job has something to do.
            is_unusual = isinstance(e, _JobGuardError) or action.change
            message = f"{failure} if the autoscaler has left {extreme.size(action)} nodes: {e.message}"
            problem = Finding.unmet("sizes", message, fix=_hint(named, e))
            yield as_action(problem) if is_unusual else problem


def _hint(named: NamedJob, error: ScalerError) -> str:
    """Return what to do about ``error``; its own hint is for the command."""
    action = named.job.action
    if isinstance(error, AutoscaledError):
        return f"give job {named.name} min and max in place of its size in jobs.yaml, or set its key autoscaler"
    if isinstance(action, Scale) and action.change and not isinstance(error, _JobGuardError):
        return f"a relative size adds up unless another job reverses it; use at_least or at_most, or {error.hint}"
    return error.hint


def _apply(pools: FuturePools, named: NamedJob) -> FuturePools:
    after, change = pools.after(named.job.action)
    limits = named.job.guards
    why = guards.exceeds_max_change(limits, change) or guards.below_min_ready(limits, change, Health(ready=pools.ready))
    if why:
        raise _JobGuardError(why, hint="change the sizes or the guard in jobs.yaml")
    return after
