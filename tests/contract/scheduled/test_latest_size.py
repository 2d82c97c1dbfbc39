"""The latest due size wins, whatever an earlier job has left behind."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from tests.fakes.controllers import before
from tests.fakes.scheduled import on, scale_job
from tests.messages import naming

if TYPE_CHECKING:
    from tests.fakes.scheduled import CloudCluster, OwnCluster, Scheduled


def day_and_night(cluster: Scheduled, day: int = 6, night: int = 3, **job: Any) -> None:
    cluster.write_jobs(up=scale_job("06:00", to=day, job=job), down=scale_job("20:00", to=night, job=job))


def test_a_slow_shrink_does_not_block_the_growth(cloud: CloudCluster) -> None:
    cloud.add_pool(6)
    day_and_night(cloud, guards={"max_change": 3})
    with cloud.slow():
        evening = cloud.timer("down", "02 20:00", exit_code=None)
    morning = cloud.timer("up", "03 06:00")
    assert (evening["exit_code"], morning["closed"]) == (21, [evening["ran"][-1]["run"]])
    assert (cloud.size(), cloud.unfinished()) == (6, [])


def test_a_shrink_gives_up_the_machines_that_never_arrived(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    day_and_night(cloud)
    with cloud.without_capacity():
        # GKE is still trying at the deadline.
        cloud.timer("up", "02 06:00", exit_code=17 if cloud.server.kind == "gke" else 2)
    cloud.timer("down", "02 20:00")
    assert (cloud.size(), cloud.unfinished()) == (3, [])


@pytest.mark.long
def test_the_nodes_of_a_killed_shrink_return_without_a_drain(cluster: Scheduled) -> None:
    day_and_night(cluster)
    cluster.timer("up", "02 06:00")
    with cluster.killed(before("nodes_drained")):
        cluster.timer("down", "02 20:00")
    record = cluster.timer("up", "03 06:00")
    assert (record["added"], record["removed"], cluster.kube.evicted) == ([], [], [])
    assert (cluster.size(), cluster.unfinished()) == (6, [])
    failures = [each for each in cluster.notifications() if each["result"] != "done"]
    assert [(each["job"], each["result"]) for each in failures] == [("down", "interrupted")]


@pytest.mark.long
def test_a_host_past_the_point_of_no_return_is_finished_and_does_not_count_for_max_change(own: OwnCluster) -> None:
    day_and_night(own, day=3, night=2, guards={"max_change": 1})
    with own.killed(before("hosts_wiped")):
        own.timer("down", "02 20:00")
    record = own.timer("up", "03 06:00")
    assert (len(record["removed"]), len(record["added"]), own.size(), own.unfinished()) == (1, 1, 3, [])


@pytest.mark.long
def test_a_half_removed_host_that_is_down_does_not_keep_the_pool_small(own: OwnCluster) -> None:
    day_and_night(own, day=4, night=2)
    with own.killed(before("hosts_wiped")):
        own.timer("down", "02 20:00")
    (host,) = own.unfinished()[0]["hosts"]
    own.hosts.power_off(host)
    record = own.timer("up", "03 06:00", exit_code=None)
    assert (record["result"], record["message"], len(own.workers())) == ("failed", naming("not be closed", host), 4)
    own.hosts.power_on(host)
    own.timer("down", "03 20:00")
    assert (own.size(), own.unfinished()) == (2, [])


@on("tke")
def test_a_persons_unfinished_run_still_blocks(cloud: CloudCluster) -> None:
    cloud.add_pool(4)
    day_and_night(cloud)
    with cloud.killed(before("nodes_drained")):
        cloud.scale("--to", "3")
    (run,) = cloud.unfinished()
    assert cloud.timer("up", "02 06:00", exit_code=5)["message"] == naming(run["run"], "by hand")
    assert cloud.scaler("status", exit_code=4)["data"]["problems"][0]["message"] == naming(run["run"])
    cloud.scaler("runs", "rollback", run["run"], "--yes")
    assert (cloud.size(), cloud.unfinished()) == (4, [])


@on("tke")
def test_a_rollback_keeps_the_cordon_of_a_node_that_may_be_terminating(cloud: CloudCluster) -> None:
    cloud.add_pool(24, max=30)
    with cloud.killed(before("pool_instances_removed")):
        cloud.scale("--to", "3")
    (run,) = cloud.unfinished()
    result = cloud.scaler("runs", "rollback", run["run"], "--yes", exit_code=2)
    assert (len(result["data"]["failed"]), result["error"]["hint"]) == (20, naming(f"runs resume {run['run']}"))
    assert all(cloud.workers()[name]["spec"]["unschedulable"] for name in result["data"]["failed"])
    cloud.scaler("runs", "resume", "--yes")
    assert (cloud.size(), cloud.unfinished()) == (4, [])


@on("tke")
def test_a_job_closes_its_own_run_if_the_pool_was_resized_in_the_console(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    cloud.write_jobs(up=scale_job("06:00", to=6))
    with cloud.killed(before("pool_sized")):
        cloud.timer("up", "02 06:00")
    cloud.fleet.want(cloud.pool, 4)
    cloud.timer("up", "03 06:00")
    assert (cloud.size(), cloud.unfinished()) == (6, [])


@pytest.mark.long
def test_after_a_boot_the_evenings_job_is_skipped_and_runs_by_hand(own: OwnCluster) -> None:
    day_and_night(own, night=2)
    record = own.timer("down", "03 09:19", exit_code=31)
    assert (record["result"], record["message"]) == ("skipped", naming("superseded", "job up", "06:00"))
    assert (own.size(), own.notifications()) == (3, [])
    own.scaler("job", "run", "down")
    assert own.size() == 2


def test_a_superseded_job_is_not_retried(own: OwnCluster) -> None:
    day_and_night(own, night=2, on_failure={"retry": 5, "after": "20m"})
    with own.rejecting_credentials():
        record = own.timer("down", "03 05:30", exit_code=None)
    assert (len(record["ran"]), record["hint"]) == (2, naming("not retried", "job up"))


def test_a_retry_only_waits_for_slow_terminations(cloud: CloudCluster) -> None:
    cloud.add_pool(6)
    day_and_night(cloud, on_failure={"retry": 2})
    with cloud.slow():
        record = cloud.timer("down", "02 20:00", exit_code=21)
    requests = cloud.server.requests(*cloud.server.removals)
    assert (len(record["ran"]), sum(len(cloud.server.removed(each)) for each in requests)) == (3, 3)
    assert sum(bool(node["spec"].get("unschedulable")) for node in cloud.workers().values()) == cloud.pool.target == 3


@on("ack", "tke")
def test_a_retry_requests_the_machines_that_failed_to_start(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    day_and_night(cloud, on_failure={"retry": 1})
    with cloud.without_capacity():
        cloud.timer("up", "02 06:00")
    assert (cloud.size(), cloud.unfinished()) == (6, [])


@on("tke")
@pytest.mark.parametrize(("size", "guards", "code"), [(6, {}, 0), (3, {"min_ready": 4}, 5)])
def test_a_killed_shrink_follows_the_present_size_and_guards(
    cloud: CloudCluster, size: int, guards: Any, code: int
) -> None:
    cloud.add_pool(6)
    day_and_night(cloud)
    with cloud.killed(before("nodes_drained")):
        cloud.timer("down", "02 20:00")
    day_and_night(cloud, night=size, guards=guards)
    assert (cloud.timer("down", "02 21:00", exit_code=code)["removed"], cloud.size()) == ([], 6)


@on("tke")
@pytest.mark.parametrize("sizes", [(6, 3), ("+3", "-3")])
def test_a_slow_run_that_a_person_has_resumed_in_vain_blocks_no_job(cloud: CloudCluster, sizes: Any) -> None:
    cloud.add_pool(3)
    day_and_night(cloud, *sizes)
    for job, at in (("up", "02 06:00"), ("down", "02 20:00")):
        with cloud.slow():
            cloud.timer(job, at, exit_code=21)
            cloud.scaler("runs", "resume", "--yes", exit_code=21)
    cloud.timer("up", "03 06:00")
    assert (cloud.size(), cloud.unfinished()) == (6, [])


@pytest.mark.long
def test_a_range_that_has_nothing_to_do_leaves_a_run_to_its_job(own: OwnCluster) -> None:
    own.write_jobs(down=scale_job("20:00", to=2), floor=scale_job("*:30", at_least=1))
    with own.killed(before("nodes_drained")):
        own.timer("down", "02 20:00")
    own.timer("floor", "02 20:30")
    assert [run["job"] for run in own.unfinished()] == ["down"]


@pytest.mark.long
def test_a_job_waits_beyond_the_usual_time_for_a_shrink_that_is_still_running(
    own: OwnCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    day_and_night(own, day=3, night=2)
    with own.killed(before("nodes_drained")):
        own.timer("down", "02 20:00")
    (run,) = own.unfinished()
    for module in ("scaler.engine.history", "scaler.jobs.running.journals", "scaler.jobs.running.takeover"):
        monkeypatch.setattr(f"{module}.is_open", lambda path: path.stem == run["run"] and own.clock.now().hour < 7)
    record = own.timer("up", "03 06:30")
    assert (record["closed"], record["ended"][11:16], own.size()) == ([run["run"]], "07:00", 3)


@pytest.mark.long
@pytest.mark.parametrize(("schedule", "at"), [("07:00", "03 06:00"), ("06:00", "03 05:59:50")])
def test_a_timer_that_is_outdated_or_early_is_not_taken_for_a_missed_one(
    own: OwnCluster, schedule: str, at: str
) -> None:
    day_and_night(own, day=4)
    own.timer("down", "01 20:00")
    own.file.write_text(own.file.read_text().replace("06:00", schedule))
    own.timer("down", "02 20:00")
    own.timer("up", at)
    assert own.size() == 4


def test_a_job_rolls_back_its_failed_shrink_if_it_says_so(own: OwnCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(*_: object) -> None:
        raise RuntimeError

    day_and_night(own, night=2, on_failure={"then": "roll-back"})
    monkeypatch.setattr("scaler.drain.steps.drain_nodes.DRAIN_NODES.apply", fail)
    assert own.timer("down", "02 20:00", exit_code=1)["rolled_back"]
    assert (own.size(), own.unfinished()) == (3, [])
