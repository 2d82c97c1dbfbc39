"""When a job runs, and which job supersedes which."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, date, datetime, timedelta
from itertools import islice
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic import TypeAdapter, ValidationError

from scaler.errors import InputError
from scaler.jobs import config_file, dates, due, service
from scaler.jobs.actions import Scale
from scaler.jobs.model import Jobs, NamedJob
from scaler.jobs.schedule import formats
from scaler.jobs.timers import calendars
from tests.messages import naming

pytestmark = pytest.mark.system

DATES: TypeAdapter[tuple[str, ...]] = TypeAdapter(dates.Dates)
BOOT = datetime(2026, 3, 3, 9, 19, tzinfo=UTC)


def job(when: str, name: str = "one", **more: Any) -> NamedJob:
    fields = {"schedule": when, "action": {"do": "scale", "workers": 2}, **more}
    return Jobs.model_validate({"jobs": {name: fields}}).named()[0]


@pytest.mark.parametrize("when", ["02:30", "Mon..Fri 20:00", "0 3 1 * 0", "@daily", "*-*~1 12:00", "quarterly"])
@pytest.mark.parametrize("missed", ["catch-up", "skip"])
@pytest.mark.parametrize("after", ["2026-03-27T12:00Z", "2026-10-23T12:00Z"])
def test_the_times_are_those_of_the_timer_in_systemd(when: str, missed: str, after: str) -> None:
    named, start = job(when, time_zone="Europe/Berlin", missed=missed), datetime.fromisoformat(after)
    of_systemd = calendars.next_times(service.ClusterJobs("prod", Path(), Jobs()), named, start, 4)
    assert list(islice(due.times(named, start), 4)) == of_systemd
    for time in of_systemd:
        assert due.last_time(named, time) == due.last_time(named, time + timedelta(hours=20)) == time


@pytest.mark.parametrize(
    ("word", "first"),
    [("@hourly", "03-03 10"), ("@Daily", "03-04 00"), ("@weekly", "03-08 00"), ("@monthly", "04-01 00")],
)
def test_a_shorthand_means_what_it_means_to_cron(word: str, first: str) -> None:
    for text in (word, formats.for_cron(word), formats.for_kubernetes(word)):
        assert f"{next(due.times(job(text), BOOT)):%m-%d %H}" == first


def test_the_errors_of_shorthands_say_what_to_write(tmp_path: Path) -> None:
    with pytest.raises(InputError) as unknown:
        formats.for_systemd("@reboot")
    (tmp_path / "jobs.yaml").write_text("jobs:\n  one:\n    schedule: @daily\n")
    with pytest.raises(InputError) as bare:
        config_file.read(tmp_path, "prod")
    assert (unknown.value.hint, bare.value.hint) == (naming("@daily"), naming('"@daily"'))


@pytest.mark.parametrize(
    ("earlier", "later", "superseded"),
    [
        ({"to": 2}, {"to": 6}, True),
        ({"to": 2}, {"to": 6, "pool": "db"}, False),
        ({"at_most": 2}, {"at_least": 6}, True),
        ({"at_least": 6}, {"at_most": 10}, False),
        ({"to": 2}, {"at_least": 1}, False),
        ({"min": 6}, {"min": 1}, True),
        ({"to": "-2"}, {"at_least": 6}, True),
        ({"to": "+2"}, {"at_least": 6}, False),
        ({"to": "-2"}, {"to": "+2"}, False),
    ],
)
def test_a_size_supersedes_those_that_could_undo_it(earlier: Any, later: Any, *, superseded: bool) -> None:
    first, second = (Scale.model_validate({"do": "scale", "pool": "web", **each}) for each in (earlier, later))
    assert second.supersedes(first) is superseded


@pytest.mark.parametrize(
    ("morning", "superseded"),
    [
        ({}, True),
        ({"missed": "skip"}, True),
        ({"enabled": False}, False),
        ({"skip_dates": "03-03"}, False),
        ({"window": {"days": "Mon"}}, False),
        ({"time_zone": "America/New_York"}, False),
        ({"schedule": "20:00"}, False),
    ],
)
def test_only_a_job_that_was_due_later_supersedes(morning: Any, *, superseded: bool) -> None:
    evening = job("20:00")
    why = due.why_superseded(evening, [evening, job("06:00", "up", **morning)], due.last_time(evening, BOOT), BOOT)
    assert bool(why) is superseded


@pytest.mark.parametrize(
    "action",
    ["pool: , at_most: 2", "at_least: +2", "at_least: true", "at_least: 3, at_most: 2", "workers: 2, at_most: 3"],
)
def test_an_ambiguous_range_is_refused(tmp_path: Path, action: str) -> None:
    (tmp_path / "jobs.yaml").write_text(f"jobs:\n  one:\n    schedule: daily\n    action: {{do: scale, {action}}}\n")
    with pytest.raises(InputError, match=r"jobs.yaml:4: jobs.one.action"):
        config_file.read(tmp_path, "prod")


@pytest.mark.parametrize("text", ["02-30", "2027-02-29", "24.12.2027", "2027-01-02..2027-01-01", "2027-01-01..01-02"])
def test_a_wrong_date_is_refused(text: str) -> None:
    with pytest.raises(ValidationError):
        DATES.validate_python([text])


@given(st.dates(date(2020, 1, 1), date(2040, 1, 1)), st.integers(0, 200), st.integers(-50, 250))
def test_a_period_includes_both_ends_also_over_new_year(first: date, days: int, offset: int) -> None:
    last, day = first + timedelta(days=days), first + timedelta(days=offset)
    for text in (f"{first}..{last}", f"{first:%m-%d} .. {last:%m-%d}"):
        assert dates.is_in_periods(day, DATES.validate_python(text)) == (first <= day <= last)


@given(st.from_regex(r"(\d{4}-)?[01]\d-[0-3]\d[., ]{0,2}.{0,10}", fullmatch=True))
def test_any_text_is_refused_or_read_as_it_is_printed(text: str) -> None:
    periods = None
    with suppress(ValidationError):
        periods = DATES.validate_python(text)
    assert periods is None or DATES.validate_python(periods) == periods


@pytest.mark.parametrize("schedule", ["*/5 * * * *", "*-*-* 22:00"])
def test_a_schedule_that_yaml_takes_for_an_alias_gets_its_quotes_in_the_hint(tmp_path: Path, schedule: str) -> None:
    (tmp_path / "jobs.yaml").write_text(f"jobs:\n  one:\n    schedule: {schedule}  # often\n")
    with pytest.raises(InputError) as bare:
        config_file.read(tmp_path, "prod")
    assert f'schedule: "{schedule}"' in bare.value.hint
