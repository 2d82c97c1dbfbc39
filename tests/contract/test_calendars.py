"""scaler computes the times of a timer without systemd, and systemd agrees."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from itertools import islice

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from scaler.clients.local.process import run
from scaler.errors import InputError
from scaler.jobs.schedule import formats, systemd

COUNT = 6
# Before the clock of Berlin skips an hour, and before it repeats one.
STARTS = (datetime(2026, 3, 27, 12, tzinfo=UTC), datetime(2026, 10, 23, 12, tzinfo=UTC))
OF_THE_MANUAL = ("*-*-* 00/6:15:00", "*:0/15", "*:0/5", "02:00", "@hourly", "Mon..Fri 20:00", "Sun 02:00", "weekly")
OF_SYSTEMD_TIME = (
    "Sat,Thu,Mon..Wed,Sat..Sun",
    "Mon,Sun 27-*-* 2,1:23",
    "Wed *-1",
    "Wed, 17:48",
    "*-*-7 0:0:0",
    "10-15",
    "monday *-12-* 17:00",
    "12..14:10,20,30",
    "mon,fri *-1/2-1,3 *:30:45",
    "*-02~03",
    "Mon *-05~07/1",
    "*:2/3",
    "minutely",
    "quarterly",
    "semiannually",
)
OTHERS = ("30 2 * * *", "0 6 1 * 1", "Sun *-*~7/1 02:30", "2026-03-28 12:00:30", "*:0/15,0/30")


def times_of_systemd(expression: str, after: datetime) -> list[datetime] | None:
    """Return None if systemd refuses the expression."""
    options = [f"--iterations={COUNT}", f"--base-time={after:%F %T} UTC"]
    done = run(["systemd-analyze", "calendar", *options, "--", expression], check=False, env={"TZ": "UTC"})
    found = re.findall(r"(?:Next elapse|#\d+): \w+ (\S+ \S+) UTC", done.out)
    return None if done.status else [datetime.fromisoformat(f"{time}Z") for time in found]


def times_of_scaler(expression: str, after: datetime) -> list[datetime]:
    return list(islice(systemd.elapses(expression, after), COUNT))


@pytest.mark.parametrize("schedule", [*OF_THE_MANUAL, *OF_SYSTEMD_TIME, *OTHERS])
def test_a_schedule_has_the_times_of_systemd_across_clock_changes(schedule: str) -> None:
    for expression in systemd.in_zone(formats.for_systemd(schedule), "Europe/Berlin"):
        for start in STARTS:
            assert times_of_scaler(expression, start) == times_of_systemd(expression, start)


@pytest.mark.parametrize("schedule", ["*:0/60", "0/24:00", "*-*~4/4", "*:5,0/90", "*:*/15", "Fri..Mon", "24:00"])
def test_a_mistake_that_systemd_refuses_is_refused(schedule: str) -> None:
    assert times_of_systemd(schedule, STARTS[0]) is None
    with pytest.raises(InputError, match="calendar expression"):
        formats.for_systemd(schedule)


@pytest.mark.long
@settings(max_examples=100, deadline=None, derandomize=True)
@given(
    st.sampled_from(["*:%s", "%s:00", "*-%s-1", "Mon..Fri *-*-%s", "*-*~%s 12:00"]),
    st.sampled_from(["{}", "{},{}", "{}..{}", "{}/{}", "{}..{}/{}"]),
    st.lists(st.integers(0, 24), min_size=3, max_size=3),
)
def test_an_accepted_schedule_has_the_times_of_systemd(form: str, item: str, numbers: list[int]) -> None:
    try:
        (expression,) = systemd.in_zone(formats.for_systemd(form % item.format(*numbers)), "UTC")
    except InputError:
        return
    assert times_of_scaler(expression, STARTS[0]) == times_of_systemd(expression, STARTS[0])
