"""Thirty days of scheduled scaling with nobody watching. The clock of Berlin skips an hour on 29 March."""

from __future__ import annotations

import itertools
import random
from contextlib import AbstractContextManager, contextmanager
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any, NamedTuple
from zoneinfo import ZoneInfo

import pytest

from tests.fakes.scheduled import CloudCluster, OwnCluster, scale_job

if TYPE_CHECKING:
    from collections.abc import Iterator

BERLIN = ZoneInfo("Europe/Berlin")
DAY, NIGHT, BY_HAND = 6, 3, 9
FAULTS = ("off", "off", "slow", "capacity", "credentials", "broken file", "by hand", "killed", "killed", "killed")
SEEDS = (1, 2, 3)

pytestmark = pytest.mark.long


class Due(NamedTuple):
    job: str
    at: datetime


def timers() -> Iterator[Due]:
    """Yield what systemd starts, without scaler's code: 02:30 does not exist on the 29th."""
    for day in range(2, 32):
        hour, minute = (3, 0) if day == 29 else (2, 30)
        yield Due("up", datetime(2026, 3, day, hour, minute, tzinfo=BERLIN).astimezone(UTC))
        yield Due("down", datetime(2026, 3, day, 20, tzinfo=BERLIN).astimezone(UTC))


class Month:
    """Runs the timers, and keeps the result of each run that did not succeed."""

    def __init__(self, cluster: OwnCluster | CloudCluster, seed: int, sizes: dict[str, dict[str, int]]) -> None:
        self.cluster, self.random, self.sizes = cluster, random.Random(seed), sizes  # noqa: S311 - no secret
        self.failures: list[tuple[str, str]] = []
        self.checked = 0
        retry = {"on_failure": {"retry": 1, "after": "10m"}, "guards": {"max_change": BY_HAND}}
        up, down = scale_job("02:30", job=retry, **sizes["up"]), scale_job("0 20 * * *", job=None, **sizes["down"])
        cluster.write_jobs(BERLIN.key, up=up, down=down)
        cluster.scaler("job", "install", "--directory", str(cluster.directory / "units"))

    def draw_faults(self) -> dict[Due, str]:
        """Return each fault for each job, and more kills. The last days have none, nor has a timer at a boot."""
        faults, times = {}, list(timers())[:-4]
        free = set(times)
        for kind, job in itertools.product(FAULTS, self.sizes):
            pairs = [pair for pair in itertools.pairwise(times) if pair[0].job == job]
            taken = [pair if kind == "off" else pair[:1] for pair in pairs]
            chosen = self.random.choice([each for each in taken if free.issuperset(each)])
            faults[chosen[0]] = kind
            free.difference_update(chosen)
        return faults

    def live(self) -> None:
        faults, coming = self.draw_faults(), timers()
        for due in coming:
            fault = faults.get(due, "")
            print(due.job, due.at, fault)  # noqa: T201 - shown if the test fails
            if fault == "off":
                self.boot_after(due, next(coming))
            elif fault in {"", "by hand"}:
                if fault:
                    self.scale_by_hand(due.at - timedelta(hours=1))
                self.run_without_fault(due.job, due.at)
            else:
                self.run_with(fault, due)

    def run_without_fault(self, job: str, at: datetime) -> None:
        cluster, wanted = self.cluster, self.sizes[job]
        cluster.wait_until(at)
        before = len(cluster.workers())
        cluster.timer(job, at)
        if job == "down":
            assert cluster.size() == NIGHT
        else:
            assert DAY <= cluster.size() <= (DAY if "to" in wanted else max(before, DAY))
        if isinstance(cluster, CloudCluster) and "min" in wanted:
            assert (cluster.pool.min, cluster.pool.max) == (wanted["min"], wanted["max"])
        self.checked += 1

    def boot_after(self, earlier: Due, later: Due) -> None:
        """Start both missed timers, in any order."""
        boot = later.at + timedelta(minutes=self.random.randrange(1, 200))
        for due in self.random.sample([earlier, later], 2):
            if due == later:
                self.run_without_fault(due.job, boot)
            else:
                assert self.cluster.timer(due.job, boot, exit_code=31)["ran"] == []

    def scale_by_hand(self, at: datetime) -> None:
        self.cluster.wait_until(at)
        self.cluster.scale("--to", str(BY_HAND), *(["--max", "12"] if "min" in self.sizes["up"] else []))

    def run_with(self, fault: str, due: Due) -> None:
        result = "interrupted"
        with self.fault(fault):
            result = self.cluster.timer(due.job, due.at, exit_code=None)["result"]
        if result != "done":
            self.failures.append((due.job, result))
        assert result != "done" or fault not in {"credentials", "broken file"}

    def fault(self, kind: str) -> AbstractContextManager[Any]:
        cluster, steps = self.cluster, itertools.count()
        last_step = self.random.randrange(self.random.choice([4, 12, 24]))
        return {
            "slow": cluster.slow,
            "capacity": cluster.without_capacity,
            "credentials": cluster.rejecting_credentials,
            "killed": lambda: cluster.killed(lambda event: event.kind != "step-progress" and next(steps) == last_step),
            "broken file": self.broken_file,
        }[kind]()

    @contextmanager
    def broken_file(self) -> Iterator[None]:
        valid = self.cluster.file.read_text()
        self.cluster.file.write_text(self.random.choice([valid.replace("action", "actoin"), f"{valid}[", ""]))
        yield
        self.cluster.file.write_text(valid)

    def assert_is_accounted_for(self) -> None:
        cluster = self.cluster
        assert sorted((each["job"], each["result"]) for each in cluster.notifications()) == sorted(self.failures)
        for job in self.sizes:
            count = sum(name == job for name, _ in self.failures)
            assert (
                f'scaler_job_failures_total{{cluster="prod",job="{job}",name="{job}"}} {count}.0\n' in cluster.metrics()
            )
        assert {result for _, result in self.failures} >= {"failed", "interrupted"}
        assert self.checked == 42
        assert (cluster.unfinished(), cluster.undrained) == ([], [])


@pytest.mark.parametrize("seed", SEEDS)
def test_the_size_follows_the_schedule_for_a_month(cluster: OwnCluster | CloudCluster, seed: int) -> None:
    exact, ranges = {"up": {"to": DAY}, "down": {"to": NIGHT}}, {"up": {"at_least": DAY}, "down": {"at_most": NIGHT}}
    month = Month(cluster, seed, exact if seed % 2 else ranges)
    month.live()
    month.assert_is_accounted_for()


def test_the_limits_follow_the_schedule_for_a_month(cloud: CloudCluster) -> None:
    cloud.add_autoscaled_pool(NIGHT, min=1)
    month = Month(cloud, 4, {"up": {"min": DAY, "max": 12}, "down": {"min": 1, "max": NIGHT}})
    month.live()
    month.assert_is_accounted_for()
