"""Many jobs, and jobs that are due very often."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

import pytest

from scaler.jobs import week
from scaler.jobs.model import Jobs
from scaler.jobs.timers import compare
from tests.messages import naming

NOW = datetime(2026, 3, 3, 9, 19, tzinfo=UTC)


def scaling(**schedules: str) -> Jobs:
    jobs: dict[str, Any] = {}
    for size, (name, schedule) in enumerate(schedules.items(), 2):
        jobs[name] = {"schedule": schedule, "action": {"do": "scale", "workers": size}}
    return Jobs.model_validate({"jobs": jobs})


def test_s11_many_jobs_are_not_called_hosts() -> None:
    (finding,) = compare.findings({f"j{number}": "missing" for number in range(10)})
    assert finding == naming("10 jobs j[0:9]")


def test_s11_jobs_that_are_due_every_minute_cost_no_more_than_jobs_every_five() -> None:
    def changes(schedule: str) -> int:
        return len(week.of(scaling(one=schedule, other=schedule), NOW).pools[0].changes)

    assert changes("* * * * *") == pytest.approx(changes("*/5 * * * *"), rel=0.01)


def test_a_job_that_is_due_every_second_collides_until_the_end_of_the_week() -> None:
    (collision,) = week.of(scaling(often="*:*:*", rare="Mon 23:03"), NOW).collisions
    assert (collision.jobs, collision.at.day, collision.sizes_conflict) == (("often", "rare"), 9, True)
