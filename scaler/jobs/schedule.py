"""When a job is due: cron's fields as systemd calendar expressions, and times that a clock change skips or repeats."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta
from functools import cache, partial
from itertools import groupby, islice
from typing import TYPE_CHECKING
from zoneinfo import ZoneInfo, available_timezones

from cronsim import CronSim, CronSimError
from oncalendar import OnCalendarError, TzIterator

from scaler.errors import InputError
from scaler.gateways.local import units
from scaler.gateways.local.process import Completed, ProcessError, run

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence


# "Next elapse: Sun 2026-10-25 00:30:00 UTC", and "Iter. #2: …" for the times after it.
_TIMES = re.compile(r"(?:Next elapse|Iter\. #\d+|Iteration #\d+): \w+ (\d{4}-\d\d-\d\d \d\d:\d\d:\d\d) UTC")
_PROGRAM = "systemd-analyze"
# The first version with --base-time.
_BASE_TIME = 244
# One process computes at most this many times, so that it ends well within its timeout.
_TIMES_AT_ONCE = 500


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


def elapses(expressions: Iterable[str], after: datetime, count: int = 1) -> dict[str, list[datetime]]:
    """Return the next times of each expression; one process of systemd computes those of many."""
    is_old = (units.systemd_version() or _BASE_TIME) < _BASE_TIME
    options = [] if is_old else [f"--iterations={count}", f"--base-time={after.astimezone(UTC):%Y-%m-%d %H:%M:%S} UTC"]
    found, waiting = {}, iter(dict.fromkeys(expressions))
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


_WEEKDAYS = ("Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat")
_FIELDS = 5
_SHORTHANDS = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
# Examples: "Mon..Fri *-*-* 20:00:00", "*-01,07-* 00/6:15:00".
_NORMALIZED = re.compile(
    r"(?:(?P<week>\S+) )?\*-(?P<month>[^-~]+)-(?P<day>[^-~]+) (?P<hour>[^:]+):(?P<minute>[^:]+):00"
)
_ITEM = re.compile(r"(\d+)(?:\.\.(\d+))?(?:/(\d+))?")
_DAY_NAME = re.compile("|".join(_WEEKDAYS))
UTC_NAMES = frozenset({"UTC", "Etc/UTC", "Etc/UCT", "Etc/Universal", "Etc/Zulu", "UCT", "Universal", "Zulu"})
# The number of years for which clock changes are computed. Later ones are uncertain, since time zones change.
YEARS = 5
_HOUR = timedelta(hours=1)
# The maximum delay of a timer: its accuracy, and the time to start a job on a busy machine.
LATE = timedelta(minutes=5)


@cache
def zones() -> frozenset[str]:
    """Return the names of this machine's time zones; finding them reads hundreds of files."""
    return frozenset(available_timezones())


def is_cron(schedule: str) -> bool:
    """Return whether the schedule is in cron's format: five fields, none of them with ``:`` or ``..``."""
    fields = schedule.split()
    return len(fields) == _FIELDS and not any(":" in field or ".." in field for field in fields)


def _expand(schedule: str) -> str:
    """Return cron's five fields for a word like @daily. For systemd, @ and a number is a time."""
    if re.match("@[a-zA-Z]", schedule) and not is_cron(schedule) and schedule.lower() not in _SHORTHANDS:
        raise InputError(f"schedule {schedule!r} is not known", hint=f"use one of {', '.join(_SHORTHANDS)}")
    return _SHORTHANDS.get(schedule.lower(), schedule)


def for_cron(schedule: str) -> str:
    """Return a schedule as cron's five fields; raises InputError if it is invalid, or cron cannot express it."""
    calendar(schedule)
    schedule = _expand(schedule)
    return schedule if is_cron(schedule) else cron(normalize(schedule))


def calendar(schedule: str) -> tuple[str, ...]:
    """Return the schedule as systemd calendar expressions, which apply together. Raise InputError if it is invalid."""
    schedule = _expand(schedule)
    if not is_cron(schedule):
        last = schedule.rsplit(maxsplit=1)[-1]
        if last in zones():
            raise InputError(f"schedule {schedule!r} has a time zone of its own", hint=f"set time_zone: {last}")
        return (schedule,)
    if schedule.split(maxsplit=1)[0].startswith("@"):
        raise InputError(f"schedule {schedule!r}: not five fields of cron")
    try:
        fields = CronSim(schedule, datetime(2026, 1, 1, tzinfo=UTC))
    except CronSimError as e:
        raise InputError(f"schedule {schedule!r}: {e}", hint="cron has minute, hour, day, month, weekday") from e
    if {day for day in fields.days if not 1 <= day <= 31} or any(isinstance(day, tuple) for day in fields.weekdays):  # noqa: PLR2004 - days
        raise InputError(
            f"schedule {schedule!r}: 'L' and '#' are not standard cron", hint="systemd has Mon *-*-1..7 and *-*~1"
        )
    months, days = _calendar_list(fields.months, range(1, 13)), _calendar_list(fields.days, range(1, 32))
    at = f"{_calendar_list(fields.hours, range(24))}:{_calendar_list(fields.minutes, range(60))}:00"
    named = {int(day) % 7 for day in fields.weekdays if isinstance(day, int)}
    week = "" if len(named) == len(_WEEKDAYS) else ",".join(_WEEKDAYS[day] for day in sorted(named)) + " "
    if week and days != "*" and not fields.day_and:
        # If both the day and the weekday are set, cron runs on either.
        return (f"*-{months}-{days} {at}", f"{week}*-{months}-* {at}")
    return (f"{week}*-{months}-{days} {at}",)


def cron(normalized: str) -> str:
    """Return a normalized calendar expression of systemd in cron's format; raises InputError if there is none."""
    found = _NORMALIZED.fullmatch(normalized)
    # If both the day and the weekday are set, systemd runs on days that match both, and cron on either.
    if not found or (found["week"] and found["day"] != "*"):
        raise InputError(f"cron cannot express {normalized!r}")
    last = {"minute": 59, "hour": 23, "day": 31, "month": 12}
    fields = [_ITEM.sub(partial(_range, last=last[name]), found[name]) for name in last]
    week = _DAY_NAME.sub(lambda day: str(_WEEKDAYS.index(day[0]) or 7), found["week"] or "*")
    return " ".join([*fields, week.replace("..", "-")])


def for_kubernetes(schedule: str) -> str:
    """Return a schedule for a CronJob, whose cron has no weekday 7 and reads ``*/2`` as a restriction of the day."""
    fields = CronSim(for_cron(schedule), datetime(2026, 1, 1, tzinfo=UTC))
    days = _cron_list(fields.days, range(1, 32))
    week = _cron_list((day % 7 for day in fields.weekdays if isinstance(day, int)), range(7))
    if fields.day_and and "*" not in {days, week}:
        raise InputError(f"a CronJob cannot express {schedule!r}: it runs if either the day or the weekday matches")
    times = (_cron_list(fields.minutes, range(60)), _cron_list(fields.hours, range(24)))
    return " ".join((*times, days, _cron_list(fields.months, range(1, 13)), week))


def _cron_list(values: Iterable[int], every: range) -> str:
    chosen = sorted(set(values))
    runs = [[value for _, value in run] for _, run in groupby(enumerate(chosen), lambda each: each[1] - each[0])]
    return "*" if chosen == list(every) else ",".join(f"{r[0]}-{r[-1]}" if r[1:] else str(r[0]) for r in runs)


def _range(item: re.Match[str], last: int) -> str:
    first, end, step = item.groups()
    end = end or (last if step else None)
    return f"{int(first)}" + (f"-{int(end)}" if end else "") + (f"/{step}" if step else "")


def _calendar_list(values: Iterable[int], every: range) -> str:
    chosen = sorted(set(values))
    return "*" if chosen == list(every) else ",".join(f"{value:02}" for value in chosen)


def in_zone(expressions: Iterable[str], zone: str) -> tuple[str, ...]:
    """Return the expressions with the time zone appended."""
    return tuple(f"{expression} {zone}" for expression in expressions)


def skipped(zone: str, after: datetime, years: int = YEARS) -> Iterator[tuple[datetime, datetime]]:
    """Yield the start and the end of each period that the zone's clock skips in the next ``years``, in local time."""
    here, step = ZoneInfo(zone), timedelta(hours=6)
    moment, end = after.astimezone(UTC).replace(minute=0, second=0, microsecond=0), after + timedelta(days=366 * years)
    while moment < end:
        leap = _offset(here, moment + step) - _offset(here, moment)
        if leap > timedelta(0):
            edge = _edge(here, moment, moment + step)
            end_of_gap = edge.astimezone(here).replace(tzinfo=None)
            yield end_of_gap - leap, end_of_gap
        moment += step


@cache
def _gaps(zone: str, after: datetime, years: int) -> tuple[tuple[datetime, datetime], ...]:
    return tuple(skipped(zone, after, years))


def _offset(zone: ZoneInfo, moment: datetime) -> timedelta:
    return moment.astimezone(zone).utcoffset() or timedelta(0)


def _edge(zone: ZoneInfo, low: datetime, high: datetime) -> datetime:
    """Return the first second with the new offset."""
    before = _offset(zone, low)
    while high - low > timedelta(seconds=1):
        middle = low + (high - low) // 2
        low, high = (middle, high) if _offset(zone, middle) == before else (low, middle)
    return high.replace(microsecond=0)


def caught_up(
    expressions: Iterable[str],
    zone: str,
    after: datetime,
    following: Callable[[str, datetime], datetime | None],
    years: int = YEARS,
) -> tuple[str, ...]:
    """Return calendar expressions that replace the scheduled times that the zone's clock will skip.

    ``following`` returns the next time of an expression after a moment. It is called with UTC, which skips nothing, so
    it also finds times in the skipped period. A schedule that is due within an hour after that period needs no
    replacement.
    """
    expressions = tuple(expressions)
    found = []
    for first, end_of_gap in _gaps(zone, after, years):
        begin = first.replace(tzinfo=UTC) - timedelta(seconds=1)
        for expression in expressions:
            due = following(f"{expression} UTC", begin)
            if due is None or due >= end_of_gap.replace(tzinfo=UTC):
                continue
            again = following(f"{expression} UTC", end_of_gap.replace(tzinfo=UTC) - timedelta(seconds=1))
            if again is None or again - end_of_gap.replace(tzinfo=UTC) > _HOUR:
                found.append(f"{end_of_gap:%Y-%m-%d %H:%M:%S} {zone}")
    return tuple(dict.fromkeys(found))


def repeated(previous: datetime | None, now: datetime, zone: str, delay: timedelta) -> bool:
    """Return whether the clock was set back, and ``now`` is the second time with the same local time as the last run.

    systemd itself runs such a time only once, except if the timer was restarted in between.
    """
    if previous is None:
        return False
    here, then = now.astimezone(ZoneInfo(zone)), previous.astimezone(ZoneInfo(zone))
    if not here.fold or then.fold:
        return False
    return abs(here.replace(tzinfo=None, fold=0) - then.replace(tzinfo=None, fold=0)) <= LATE + delay
