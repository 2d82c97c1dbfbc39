"""Convert a schedule, written for cron or for systemd, into the format of a timer, a crontab or a CronJob."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from cronsim import CronSim, CronSimError

from scaler.errors import InputError
from scaler.jobs.schedule import systemd
from scaler.jobs.schedule.time_zones import zones

if TYPE_CHECKING:
    from collections.abc import Iterable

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
_MINUTES = range(60)
_HOURS = range(24)
_DAYS = range(1, 32)
_MONTHS = range(1, 13)
_YEARS = range(1970, 2200)
# CronSim needs a start, even if it only parses.
_ANY_TIME = datetime(2026, 1, 1, tzinfo=UTC)


def for_systemd(schedule: str) -> tuple[str, ...]:
    """Return a schedule as calendar expressions, which apply together; raises InputError if it is invalid."""
    schedule = _expand_shorthand(schedule)
    if _is_cron(schedule):
        return _cron_to_calendar(_parse_cron(schedule))
    last_word = schedule.rsplit(maxsplit=1)[-1]
    if last_word in zones():
        raise InputError(f"schedule {schedule!r} has a time zone of its own", hint=f"set time_zone: {last_word}")
    systemd.parse(schedule)
    return (schedule,)


def for_cron(schedule: str) -> str:
    """Return a schedule as cron's five fields; raises InputError if it is invalid, or cron cannot express it."""
    # Only for its errors.
    for_systemd(schedule)
    schedule = _expand_shorthand(schedule)
    return schedule if _is_cron(schedule) else _calendar_to_cron(schedule)


def for_kubernetes(schedule: str) -> str:
    """Return a schedule for a CronJob, whose cron has no weekday 7 and reads ``*/2`` as a restriction of the day."""
    fields = CronSim(for_cron(schedule), _ANY_TIME)
    days = _cron_list(fields.days, _DAYS)
    weekdays = _cron_list(_weekdays(fields), range(len(_WEEKDAYS)))
    if fields.day_and and "*" not in {days, weekdays}:
        raise InputError(f"a CronJob cannot express {schedule!r}: it runs if either the day or the weekday matches")
    minutes = _cron_list(fields.minutes, _MINUTES)
    hours = _cron_list(fields.hours, _HOURS)
    months = _cron_list(fields.months, _MONTHS)
    return f"{minutes} {hours} {days} {months} {weekdays}"


def _is_cron(schedule: str) -> bool:
    """Return whether the schedule is in cron's format: five fields, none of them with ``:`` or ``..``."""
    fields = schedule.split()
    return len(fields) == _FIELDS and not any(":" in field or ".." in field for field in fields)


def _expand_shorthand(schedule: str) -> str:
    """Return cron's five fields for a word like @daily. For systemd, @ and a number is a time."""
    if re.match("@[a-zA-Z]", schedule) and not _is_cron(schedule) and schedule.lower() not in _SHORTHANDS:
        raise InputError(f"schedule {schedule!r} is not known", hint=f"use one of {', '.join(_SHORTHANDS)}")
    return _SHORTHANDS.get(schedule.lower(), schedule)


def _parse_cron(schedule: str) -> CronSim:
    """Return the values of cron's five fields; raises InputError for anything but standard cron."""
    if schedule.lstrip().startswith("@"):
        raise InputError(f"schedule {schedule!r}: not five fields of cron")
    try:
        fields = CronSim(schedule, _ANY_TIME)
    except CronSimError as e:
        raise InputError(f"schedule {schedule!r}: {e}", hint="cron has minute, hour, day, month, weekday") from e
    # CronSim stores the last day of a month as a negative number, and the nth weekday as a tuple.
    has_last_day = any(day not in _DAYS for day in fields.days)
    has_nth_weekday = any(isinstance(day, tuple) for day in fields.weekdays)
    if has_last_day or has_nth_weekday:
        raise InputError(
            f"schedule {schedule!r}: 'L' and '#' are not standard cron", hint="systemd has Mon *-*-1..7 and *-*~1"
        )
    return fields


def _weekdays(fields: CronSim) -> list[int]:
    """Return the weekdays in order, with Sunday as 0; cron also accepts 7."""
    return sorted({day % 7 for day in fields.weekdays if isinstance(day, int)})


def _cron_to_calendar(fields: CronSim) -> tuple[str, ...]:
    """Return the calendar expressions that together have the times of cron's ``fields``."""
    months = _calendar_list(fields.months, _MONTHS)
    days = _calendar_list(fields.days, _DAYS)
    time = f"{_calendar_list(fields.hours, _HOURS)}:{_calendar_list(fields.minutes, _MINUTES)}:00"
    on_days = f"*-{months}-{days} {time}"
    weekdays = _weekdays(fields)
    if len(weekdays) == len(_WEEKDAYS):
        return (on_days,)
    names = ",".join(_WEEKDAYS[day] for day in weekdays)
    if days != "*" and not fields.day_and:
        # If both the day and the weekday are set, cron runs on either.
        return (on_days, f"{names} *-{months}-* {time}")
    return (f"{names} {on_days}",)


def _calendar_list(values: Iterable[int], possible: range) -> str:
    """Return ``values`` as a field of systemd, like ``01,07``."""
    chosen = sorted(set(values))
    return "*" if chosen == list(possible) else ",".join(f"{value:02}" for value in chosen)


def _calendar_to_cron(expression: str) -> str:
    """Return a calendar expression in cron's format; raises InputError if cron cannot express it."""
    fields = systemd.parse(expression)
    days = _cron_list(fields.days, _DAYS)
    # oncalendar has Monday as 0.
    weekdays = _cron_list((day + 1 for day in fields.weekdays), range(1, 8))
    # If both the day and the weekday are set, systemd runs on days that match both, and cron on either.
    has_both = "*" not in {days, weekdays}
    has_last_day = not fields.days.issubset(_DAYS)
    if has_both or has_last_day or fields.seconds != {0} or not fields.years.issuperset(_YEARS):
        raise InputError(f"cron cannot express {expression!r}")
    minutes = _cron_list(fields.minutes, _MINUTES)
    hours = _cron_list(fields.hours, _HOURS)
    months = _cron_list(fields.months, _MONTHS)
    return f"{minutes} {hours} {days} {months} {weekdays}"


def _cron_list(values: Iterable[int], possible: range) -> str:
    """Return ``values`` as a field of cron, like ``1-5,7``."""
    chosen = sorted(set(values))
    if chosen == list(possible):
        return "*"
    ranges: list[list[int]] = []
    for value in chosen:
        if ranges and ranges[-1][-1] == value - 1:
            ranges[-1].append(value)
        else:
            ranges.append([value])
    return ",".join(f"{first}-{rest[-1]}" if rest else str(first) for first, *rest in ranges)
