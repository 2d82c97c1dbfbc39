"""A run that waits for a cloud keeps only its pool, and any run can be stopped from any machine."""

from __future__ import annotations

import os
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any
from unittest.mock import patch

import pytest

from scaler.clients.kube import lease
from scaler.engine import lock
from tests.fakes.controllers import before
from tests.fakes.scheduled import CloudCluster, OwnCluster, Scheduled, on, scale_job
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.fakes.processes import Task
    from tests.servers.base import FakePool

BOTH_MACHINES = pytest.mark.parametrize("machine", ["state", "other"])


@pytest.fixture
def batch(cloud: CloudCluster) -> FakePool:
    """A second pool, without pods, whose machines take twenty minutes."""
    cloud.add_pool(3)
    cloud.write_variables(poll_seconds=60, lease_seconds=360)
    pool = cloud.add_named_pool("batch", 3)
    pool.seconds = 1200
    cloud.write_jobs(slow=scale_job("05:55", pool="batch", to=6), up=scale_job("06:00", to=6))
    return pool


@contextmanager
def on_machine(cluster: Scheduled, name: str) -> Iterator[None]:
    with patch.dict(os.environ, {"SCALER_STATE_DIR": str(cluster.directory / name)}):
        yield


def waiting_job(cloud: CloudCluster, exit_code: int = 0) -> Task:
    task = cloud.start_timer("slow", "02 05:55", exit_code)
    cloud.wait_until("02 05:57")
    return task


def waiting_command(cloud: CloudCluster, command: str, exit_code: int = 0) -> Task:
    task = cloud.start(lambda: cloud.scaler(*command.split(), "--yes", exit_code=exit_code))
    cloud.clock.sleep(400)
    return task


def running(cluster: Scheduled) -> list[Any]:
    return [run["run"] for run in cluster.scaler("runs", "list")["data"]["runs"] if run["status"] == "running"]


def test_a_pool_grows_while_another_one_waits_for_its_machines(cloud: CloudCluster, batch: FakePool) -> None:
    slow = waiting_job(cloud)
    assert cloud.timer("up", "02 06:00")["ended"][11:16] < "06:05"
    assert len(slow.result()["added"]) == 3
    assert (cloud.size(), cloud.size_of(batch), cloud.unfinished(), cloud.notifications()) == (6, 6, [], [])


@on("tke")
@BOTH_MACHINES
def test_the_pool_stays_locked_and_the_error_stops_its_job(cloud: CloudCluster, batch: FakePool, machine: str) -> None:
    slow = waiting_job(cloud, exit_code=10)
    node = batch.machines[0].node
    with on_machine(cloud, machine):
        (run,) = running(cloud)
        for command in (f"remove-node {node}", f"replace-node {node}", f"runs resume {run}", "pool delete batch"):
            error = cloud.scaler(*command.split(), "--yes", exit_code=6)["error"]
            assert error["message"] == naming("pool batch", "job slow", run)
            assert error["hint"] == naming(f"scaler runs stop {run}")
        cloud.scaler("runs", "stop", run)
        assert (slow.result()["result"], cloud.clock.now().strftime("%H:%M") <= "06:00") == ("aborted", True)
        cloud.scaler("runs", "resume", run, "--yes")
        assert (cloud.size_of(batch), cloud.unfinished()) == (6, [])


@on("tke")
def test_other_pools_can_only_grow_during_a_replacement(
    cloud: CloudCluster, batch: FakePool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("scaler.cloud.steps.verify_nodes.VERIFY_NODES.apply", lambda *_: {})
    replacement = waiting_command(cloud, f"replace-node {batch.machines[0].node}")
    assert cloud.scale("--to", "2", exit_code=6)["error"]["message"] == naming("only grow", "batch")
    cloud.scale("--to", "4")
    assert not replacement.done()
    replacement.result()
    assert (cloud.size(), cloud.size_of(batch)) == (4, 3)


@on("eks")
def test_a_shrink_beside_slow_terminations_leaves_their_rebalancing_off(cloud: CloudCluster, batch: FakePool) -> None:
    def rebalanced() -> list[str]:
        (driver,) = cloud._drivers.values()
        return [name for name in ("web", "batch") if driver.rebalancing_groups(name)]  # type: ignore[attr-defined]

    shrink = waiting_command(cloud, f"remove-node {batch.machines[0].node}")
    cloud.scale("--to", "2")
    assert (shrink.done(), rebalanced()) == (False, ["web"])
    shrink.result()
    assert rebalanced() == ["web", "batch"]
    assert not [
        each for each in cloud.scale("--to", "1", "--plan")["data"]["plan"]["warnings"] if "rebalancing" in each
    ]


@on("tke")
@BOTH_MACHINES
def test_a_run_acts_again_only_when_the_cluster_is_free(cloud: CloudCluster, batch: FakePool, machine: str) -> None:
    slow = waiting_job(cloud)

    def long_drain(*_: object) -> dict[str, str]:
        cloud.clock.sleep(3600)
        assert not slow.done()
        return {}

    with on_machine(cloud, machine), patch("scaler.drain.steps.drain_nodes.DRAIN_NODES.apply", long_drain):
        cloud.scale("--to", "2")
    cloud.undrained.clear()
    assert len(slow.result()["added"]) == cloud.size_of(batch) - 3 == 3


@on("tke")
def test_a_run_ends_if_its_reservation_was_removed(cloud: CloudCluster, batch: FakePool) -> None:
    growth = waiting_command(cloud, "scale --pool batch --to 6 --rollback", exit_code=6)
    now = cloud.clock.now()
    held = lease.write(cloud.kube, lock.this_process("scale", now, "old"), 60, now, lease.read(cloud.kube).version)
    lease.free(cloud.kube, held)
    assert growth.result()["error"]["message"] == naming("taken over")
    assert (batch.target, len(cloud.unfinished())) == (6, 1)


@on("tke")
def test_the_pool_of_a_killed_run_is_free_once_its_reservation_expires(cloud: CloudCluster, batch: FakePool) -> None:
    with cloud.killed(lambda _: cloud.clock.monotonic() > 200):
        cloud.scaler("scale", "--pool", "batch", "--to", "6", "--yes")
    with on_machine(cloud, "other"):
        cloud.scale("--to", "4")
        cloud.scaler("runs", "resume", "--yes", exit_code=6)
        assert [each["pools"] for each in cloud.scaler("unlock")["data"]["reservations"]] == [["batch"]]
        cloud.clock.sleep(360)
        cloud.scaler("runs", "resume", "--yes")
        assert (cloud.size_of(batch), cloud.unfinished(), lease.read(cloud.kube).holders) == (6, [], [])


@on("tke")
@pytest.mark.usefixtures("batch")
def test_the_renewals_of_a_waiting_run_outdate_no_plan(cloud: CloudCluster) -> None:
    slow = waiting_job(cloud)
    with (
        patch("scaler.cli.run_change.confirm", lambda *_, **__: cloud.clock.sleep(130)),
        patch("scaler.change.locking._ATTEMPTS", 1),
    ):
        cloud.scale("--to", "4")
    slow.result()


@on("ack", "aks", "gke")
@pytest.mark.usefixtures("batch")
def test_a_growth_takes_its_turn_if_the_cloud_changes_one_pool_at_a_time(cloud: CloudCluster) -> None:
    slow = waiting_job(cloud)
    cloud.server.one_at_a_time = True
    assert cloud.timer("up", "02 06:00")["ended"][11:16] > "06:15"
    slow.result()
    assert cloud.size() == 6


@on("ack", "aks")
@pytest.mark.usefixtures("batch")
@pytest.mark.parametrize(("uncordons", "exit_code", "size"), [(False, 0, 2), (True, 9, 3)])
def test_a_removal_takes_its_turn_unless_its_node_is_uncordoned_meanwhile(
    cloud: CloudCluster, exit_code: int, size: int, *, uncordons: bool
) -> None:
    slow = waiting_job(cloud)
    cloud.server.one_at_a_time = True
    node = cloud.pool.machines[0].node
    removal = waiting_command(cloud, f"remove-node {node}", exit_code)
    assert not removal.done()
    cloud.workers()[node]["spec"]["unschedulable"] = not uncordons
    removal.result()
    slow.result()
    assert (cloud.size(), cloud.undrained, cloud.unfinished()) == (size, [], [])


@pytest.mark.long
def test_a_job_on_hosts_is_named_by_the_lock_and_stops_after_its_step(own: OwnCluster) -> None:
    own.write_jobs(down=scale_job("20:00", to=2, job={"on_failure": {"retry": 2, "then": "roll-back"}}))

    def with_slow_drain() -> Any:
        def delay(event: Any) -> bool:
            own.clock.sleep(240 if before("nodes_drained")(event) else 0)
            return False

        with own.killed(delay):
            return own.timer("down", "02 20:00", exit_code=10)

    job = own.start(with_slow_drain)
    own.wait_until("02 20:02")
    (run,) = running(own)
    error = own.scale("--to", "4", exit_code=6)["error"]
    assert (error["message"], error["hint"]) == (naming("job down"), naming(f"scaler runs stop {run}"))
    with on_machine(own, "other"):
        own.scaler("runs", "stop", run)
    assert (job.result()["rolled_back"], len(own.workers())) == ("", 3)
    assert own.scaler("runs", "stop", run, exit_code=3)["error"]["message"] == naming("not running")
