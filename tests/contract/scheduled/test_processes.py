"""The simulated processes on which the tests of overlapping jobs rely."""

from __future__ import annotations

import os
from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.local.process import alive
from scaler.clients.parallel import run_each
from tests.fakes.clock import FakeClock
from tests.fakes.processes import Processes
from tests.fakes.scheduled import CloudCluster, on, scale_job

if TYPE_CHECKING:
    import pytest


def test_processes_and_their_threads_sleep_at_once_and_keep_their_state(monkeypatch: pytest.MonkeyPatch) -> None:
    clock = FakeClock()
    processes = Processes(clock, monkeypatch)

    def work(name: str, seconds: int) -> tuple[str, float, int]:
        os.environ["SCALER_TEST_PROCESS"] = name
        run_each("abcd", lambda _: clock.sleep(seconds), at_once=2)
        return os.environ["SCALER_TEST_PROCESS"], clock.monotonic(), os.getpid()

    slow = processes.start(partial(work, "slow", 30))
    fast = processes.start(partial(work, "fast", 10))
    assert fast.result() == ("fast", 20, fast.process.pid)
    assert (alive(slow.process.pid), alive(fast.process.pid)) == (True, False)
    assert slow.result() == ("slow", 60, slow.process.pid)
    assert "SCALER_TEST_PROCESS" not in os.environ


@on("tke")
def test_the_jobs_of_two_pools_overlap_and_the_broken_node_stays(cloud: CloudCluster) -> None:
    batch = cloud.add_named_pool("batch", 3)
    broken = batch.machines[-1].node
    cloud.break_node(broken)
    cloud.add_pool(3)
    cloud.write_variables()
    cloud.write_jobs(up=scale_job("06:00", at_least=6), down=scale_job("06:01", pool="batch", at_most=1))
    with cloud.slow_pool(cloud.pool, 300):
        timers = [cloud.start_timer("up", "02T06:00"), cloud.start_timer("down", "02T06:01")]
        up, down = (timer.result() for timer in timers)
    assert up["began"] < down["began"] < up["ended"]
    assert (cloud.size(), [machine.node for machine in batch.alive]) == (6, [broken])
