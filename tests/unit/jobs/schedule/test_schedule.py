from __future__ import annotations

from datetime import UTC, datetime, timedelta
from itertools import islice

import pytest
from cronsim import CronSim
from hypothesis import given
from hypothesis import strategies as st

from scaler.errors import InputError
from scaler.jobs.schedule import formats, systemd, time_zones

BERLIN = "Europe/Berlin"
NEW_YEAR = datetime(2026, 1, 1, tzinfo=UTC)


def utc(text: str) -> datetime:
    return datetime.fromisoformat(text).replace(tzinfo=UTC)


def next_elapses(expression: str, after: datetime, count: int = 1) -> list[datetime]:
    return list(islice(systemd.elapses(expression, after), count))


def times(schedule: str, zone: str, after: datetime, count: int, *, catch_up: bool = False) -> list[datetime]:
    plain = formats.for_systemd(schedule)
    every = [*systemd.in_zone(plain, zone)]
    every += time_zones.catch_up_times(plain, zone, after) if catch_up else []
    return sorted({time for each in every for time in next_elapses(each, after, count)})[:count]


FIELDS = st.tuples(
    st.sampled_from(["*", "0", "*/7", "5-50/15", "1,31,59"]),
    st.sampled_from(["*", "2", "*/5", "8-18", "0,23"]),
    st.sampled_from(["*", "1", "*/9", "10-20", "31"]),
    st.sampled_from(["*", "1,6", "2-4", "JAN", "*/5"]),
    st.sampled_from(["*", "0", "7", "1-5", "MON,SAT", "*/2", "5-7"]),
).filter(lambda fields: not (fields[2] == "31" and fields[3] == "2-4"))


@given(FIELDS)
def test_cron_means_to_systemd_what_it_means_to_cron(fields: tuple[str, ...]) -> None:
    schedule = " ".join(fields)
    expected = list(islice(CronSim(schedule, NEW_YEAR), 6))
    assert times(schedule, "UTC", NEW_YEAR, 6) == expected


@pytest.mark.parametrize(
    ("schedule", "message"),
    [
        ("61 * * * *", "minute"),
        ("0 0 L * *", "not standard cron"),
        ("0 0 * * 1#1", "not standard cron"),
        ("a b c d e", "schedule"),
        ("Mon 02:30 Europe/Berlin", "time zone of its own"),
        ("*-*-* 02:30 UTC", "time zone of its own"),
        ("*:0/90", "0/90 is too large"),
        ("02:30:00.5", "Bad second"),
        ("*-*~1..6/2", "list its values"),
    ],
)
def test_an_invalid_schedule_is_refused(schedule: str, message: str) -> None:
    with pytest.raises(InputError, match=message):
        formats.for_systemd(schedule)


def test_a_schedule_that_systemd_rejects_is_refused() -> None:
    with pytest.raises(InputError, match=r"'every now and then'.* systemd"):
        formats.for_systemd("every now and then")


def test_a_past_date_has_no_next_time() -> None:
    assert next_elapses("2020-01-01 00:00:00 UTC", NEW_YEAR) == []


@pytest.mark.parametrize("schedule", ["30 2 * * *", "*-*-* 02:30"])
def test_a_skipped_time_is_caught_up_after_the_clock_change(schedule: str) -> None:
    # On 29 March 2026 the clock goes from 02:00 to 03:00.
    due = times(schedule, BERLIN, utc("2026-03-28T12:00"), 3, catch_up=True)
    assert due == [utc("2026-03-29T01:00"), utc("2026-03-30T00:30"), utc("2026-03-31T00:30")]


def test_a_time_that_does_not_exist_is_left_out_where_missed_runs_are_skipped() -> None:
    assert times("30 2 * * *", BERLIN, utc("2026-03-28T12:00"), 1) == [utc("2026-03-30T00:30")]


@pytest.mark.parametrize("schedule", ["30 2 * * *", "*-*-* 02:30"])
def test_a_time_that_exists_twice_is_run_once(schedule: str) -> None:
    # On 25 October 2026 the clock shows 02:30 at 00:30 UTC and at 01:30 UTC.
    due = times(schedule, BERLIN, utc("2026-10-24T12:00"), 2, catch_up=True)
    assert due == [utc("2026-10-25T00:30"), utc("2026-10-26T01:30")]


def test_no_next_time_is_in_the_past_while_the_clock_repeats_an_hour() -> None:
    assert times("02:30", BERLIN, utc("2026-10-25T01:10"), 1) == [utc("2026-10-26T01:30")]


def test_a_schedule_for_every_few_minutes_needs_no_catching_up() -> None:
    for schedule in ("*/7 * * * *", "15 * * * *", "*:0/10"):
        plain = formats.for_systemd(schedule)
        assert time_zones.catch_up_times(plain, BERLIN, NEW_YEAR) == ()


def test_a_schedule_that_is_not_due_in_that_hour_needs_no_catching_up() -> None:
    for schedule, zone in (
        ("30 3 * * *", BERLIN),
        ("59 1 * * *", BERLIN),
        ("30 2 * * *", "UTC"),
        ("30 2 * * 1", BERLIN),
    ):
        plain = formats.for_systemd(schedule)
        assert time_zones.catch_up_times(plain, zone, NEW_YEAR) == (), (schedule, zone)


@pytest.mark.parametrize(
    ("zone", "first"),
    [
        (BERLIN, ("2026-03-29T02:00", "2026-03-29T03:00")),
        ("America/New_York", ("2026-03-08T02:00", "2026-03-08T03:00")),
        ("Australia/Lord_Howe", ("2026-10-04T02:00", "2026-10-04T02:30")),
    ],
)
def test_finds_the_period_that_a_clock_skips(zone: str, first: tuple[str, str]) -> None:
    found = next(time_zones.gaps(zone, NEW_YEAR))
    assert found == tuple(datetime.fromisoformat(each) for each in first)


def test_a_zone_without_clock_changes_skips_nothing() -> None:
    assert list(time_zones.gaps("Asia/Shanghai", NEW_YEAR)) == []


@pytest.mark.parametrize(
    ("previous", "now", "again"),
    [
        ("2026-10-25T00:30:05", "2026-10-25T01:30:02", True),
        ("2026-10-25T00:30:05", "2026-10-25T01:50:02", False),
        ("2026-10-24T00:30:05", "2026-10-25T01:30:02", False),
        ("2026-10-25T00:30:05", "2026-10-25T00:31:00", False),
        ("2026-10-25T01:30:05", "2026-10-25T01:31:00", False),
        ("2026-07-01T00:30:05", "2026-07-01T01:30:02", False),
    ],
)
def test_detects_a_time_that_repeats_after_the_clock_is_set_back(previous: str, now: str, *, again: bool) -> None:
    assert time_zones.is_repeated_time(utc(previous), utc(now), BERLIN, timedelta(0)) is again


def test_the_first_run_is_never_a_repeat() -> None:
    assert not time_zones.is_repeated_time(None, utc("2026-10-25T01:30"), BERLIN, timedelta(0))


@pytest.mark.parametrize(
    "expression",
    [
        "Mon..Fri 20:00",
        "Sat..Sun 9..17/2:05",
        "Tue,Sun 00:00",
        "*:0/7",
        "*-2,6..8-1..7/3 5,8..10:30",
        "daily",
    ],
)
def test_cron_runs_a_schedule_of_systemd_at_the_same_times(expression: str) -> None:
    in_cron = formats.for_cron(expression)
    assert list(islice(CronSim(in_cron, NEW_YEAR), 20)) == next_elapses(f"{expression} UTC", NEW_YEAR, 20)


@pytest.mark.parametrize("expression", ["*:*:30", "2027-*-* 00:00", "*-*~1 00:00", "Mon *-*-1..7 00:00"])
def test_a_schedule_that_cron_cannot_express_is_refused(expression: str) -> None:
    with pytest.raises(InputError, match="cron cannot express"):
        formats.for_cron(expression)
