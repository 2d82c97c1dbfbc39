"""The coming week by the schedule alone: the size of each pool over time, and the jobs that collide."""

from __future__ import annotations

from datetime import datetime, time, timedelta
from itertools import permutations
from typing import TYPE_CHECKING, NamedTuple
from zoneinfo import ZoneInfo

from scaler.jobs import due
from scaler.jobs.actions import Repair, Scale
from scaler.jobs.schedule import systemd
from scaler.model.base import Value
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from scaler.jobs.actions import Action
    from scaler.jobs.model import Jobs, NamedJob

DAYS = 7


class SizeChange(Value):
    """The ``size`` of a pool from a time on, and as ``text``. A ``relative`` size is added to an unknown number."""

    at: datetime
    job: str
    size: int
    text: str
    relative: bool = False


class PoolWeek(Value):
    """The changes of a pool, or of all workers; the first one can be from before the week."""

    pool: str | None
    changes: tuple[SizeChange, ...]


class Collision(Value):
    """Jobs that change the cluster and start together, first ``at`` that time."""

    at: datetime
    jobs: tuple[str, ...]
    sizes_conflict: bool


class Week(Value):
    """Seven days from the last midnight in the time zone of the file."""

    begins: datetime
    pools: tuple[PoolWeek, ...]
    collisions: tuple[Collision, ...]

    @property
    def findings(self) -> list[Finding]:
        """Return a finding for each collision."""
        found = []
        for collision in self.collisions:
            when = f"{collision.at.astimezone(self.begins.tzinfo):%a %Y-%m-%d %H:%M}"
            effect = "they set different sizes for one pool" if collision.sizes_conflict else "they wait for each other"
            message = f"jobs {', '.join(collision.jobs)} collide, first on {when}: {effect}"
            found.append(Finding.action("jobs-collide", message, fix="give them different times in jobs.yaml"))
        return found


class _Start(NamedTuple):
    at: datetime
    named: NamedJob


def of(jobs: Jobs, now: datetime) -> Week:
    """Return the week that begins today."""
    zone, length = ZoneInfo(jobs.time_zone), timedelta(days=DAYS)
    begins = datetime.combine(now.astimezone(zone).date(), time(), zone)
    starts: list[_Start] = []
    for named in jobs.named():
        # A repair runs every few minutes, and seldom changes anything.
        if named.job.enabled and named.job.action.makes_run and not isinstance(named.job.action, Repair):
            # The last week gives the size at the beginning.
            starts += _starts_of(named, begins - length, begins + length)
    starts.sort(key=lambda start: start.at)
    coming = [start for start in starts if start.at >= now]
    return Week(begins=begins, pools=_pools(starts, begins), collisions=_collisions(coming))


def _starts_of(named: NamedJob, after: datetime, end: datetime) -> Iterator[_Start]:
    """Yield the starts of a job; those that follow each other so closely that they would collide count as one."""
    while (at := next(due.times(named, after), end)) < end:
        yield _Start(at, named)
        after = at + systemd.TIMER_DELAY - timedelta(seconds=1)


def _pools(starts: Sequence[_Start], begins: datetime) -> tuple[PoolWeek, ...]:
    by_pool: dict[str | None, list[SizeChange]] = {}
    for start in starts:
        action = start.named.job.action
        if isinstance(action, Scale):
            changes = by_pool.setdefault(action.pool, [])
            change = _change(start, action, changes[-1] if changes else None)
            if start.at <= begins:
                changes.clear()
            if not changes or changes[-1].text != change.text:
                changes.append(change)
    return tuple(PoolWeek(pool=pool, changes=tuple(changes)) for pool, changes in by_pool.items())


def _change(start: _Start, action: Scale, before: SizeChange | None) -> SizeChange:
    allowed = action.allowed_sizes
    known = before.size if before and not before.relative else None
    relative = allowed is None and known is None
    if allowed is None:
        size = (before.size if before else 0) + action.change
        text = f"n{size:+}" if relative else str(size)
    elif known is None or action.limits.is_set:
        # An autoscaler can go down to the min.
        size = (allowed.most or 0) if allowed.least is None else allowed.least
        text = str(allowed)
    else:
        size = allowed.closest_to(known)
        text = before.text if before and size == known else str(allowed)
    return SizeChange(at=start.at, job=start.named.name, size=size, text=text, relative=relative)


def _together(starts: Sequence[_Start]) -> Iterator[list[_Start]]:
    """Yield the starts in groups: each follows the first one of its group within minutes, or its random delay."""
    group: list[_Start] = []
    for start in starts:
        if group and start.at - group[0].at >= systemd.TIMER_DELAY + timedelta(seconds=group[0].named.job.random_delay):
            yield group
            group = []
        group.append(start)
    yield group


def _sizes_conflict(actions: Iterable[Action]) -> bool:
    scaling = [action for action in actions if isinstance(action, Scale)]
    different = {(action.pool, action.allowed_sizes, action.change): action for action in scaling}
    return any(one.supersedes(other) for one, other in permutations(different.values(), 2))


def _collisions(starts: Sequence[_Start]) -> tuple[Collision, ...]:
    found: dict[frozenset[str], Collision] = {}
    for group in _together(starts):
        actions = {start.named.name: start.named.job.action for start in group}
        names = frozenset(actions)
        if len(names) > 1 and names not in found:
            conflict = _sizes_conflict(actions.values())
            found[names] = Collision(at=group[0].at, jobs=tuple(actions), sizes_conflict=conflict)
    return tuple(found.values())
