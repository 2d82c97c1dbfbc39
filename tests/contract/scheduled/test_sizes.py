"""Ranges of sizes, the limits of autoscaled pools, and what the output says about a cloud."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from tests.fakes.controllers import before
from tests.fakes.scheduled import on, scale_job
from tests.messages import naming

if TYPE_CHECKING:
    from tests.fakes.scheduled import CloudCluster, OwnCluster, Scheduled


def numbers(cloud: CloudCluster) -> tuple[int, int, int]:
    return cloud.pool.min, cloud.size(), cloud.pool.max


@pytest.mark.long
def test_at_least_never_removes_and_at_most_never_adds(cluster: Scheduled) -> None:
    for key, number, size in (("at_least", 2, 3), ("at_most", 5, 3), ("at_least", 6, 6), ("at_most", 4, 4)):
        cluster.write_jobs(size=scale_job("daily", job=None, **{key: number}))
        cluster.scaler("job", "run", "size")
        assert cluster.size() == size


def test_a_range_without_a_pool_counts_all_workers(own: OwnCluster) -> None:
    own.scaler("scale", "--at-least", "4", "--at-most", "8", "--yes")
    assert own.size() == 4
    assert own.scale("--min", "0", exit_code=3)["error"]["message"] == naming("self-managed", "--min")


@on("gke")
def test_a_growth_is_rounded_up_to_equal_zones(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    cloud.scale("--at-least", "4", "--at-most", "5", exit_code=5)
    cloud.scale("--at-least", "4")
    assert cloud.size() == 6


@on("tke")
def test_a_pool_within_its_range_is_shown_with_its_size(cloud: CloudCluster) -> None:
    cloud.add_pool(4)
    assert "web is at size 4 already" in cloud.text("scale", "--pool", "web", "--at-least", "2")


def assert_follows_limits(cloud: CloudCluster) -> None:
    changes: list[tuple[dict[str, Any], tuple[int, int, int]]] = [
        ({"min": 6, "max": 12}, (6, 6, 12)),
        ({"min": 5}, (5, 6, 12)),
        ({"min": 5, "to": 9}, (5, 9, 12)),
        ({"min": 0, "max": 3}, (0, 3, 3)),
    ]
    for action, expected in changes:
        cloud.write_jobs(size=scale_job("daily", **action))
        assert cloud.scaler("job", "run", "size")["data"]["changed"]
        assert numbers(cloud) == expected
    assert not cloud.scaler("job", "run", "size")["data"]["changed"]
    assert cloud.pool.autoscaled == (cloud.server.kind != "eks")


def test_min_and_max_move_the_size_only_as_far_as_needed(cloud: CloudCluster) -> None:
    cloud.add_autoscaled_pool(3, min=1, max=3)
    assert_follows_limits(cloud)


@on("tke")
def test_a_native_pool_follows_min_and_max(cloud: CloudCluster) -> None:
    cloud.add_autoscaled_pool(3, min=1, max=3, more={"type": "Native", "native": {}})
    assert not cloud.scaler("pool", "show", "web")["data"]["accepts_size"]
    assert_follows_limits(cloud)


@on("ack", "aks", "gke", "tke")
@pytest.mark.parametrize("option", ["pin", "disable"])
def test_a_pinned_pool_shrinks_again(cloud: CloudCluster, option: str) -> None:
    cloud.add_autoscaled_pool(6, min=6, max=6)
    cloud.scale("--to", "3", "--autoscaler", option)
    assert (cloud.size(), cloud.pool.autoscaled) == (3, option == "pin")
    assert option == "disable" or numbers(cloud) == (3, 3, 3)


@on("eks")
@pytest.mark.parametrize("step", ["pool_limits_prepared", "pool_autoscaling_set"])
@pytest.mark.parametrize("wanted", [(1, 3, 3), (9, 9, 12)])
def test_a_resumed_run_sets_the_limits(cloud: CloudCluster, step: str, wanted: tuple[int, int, int]) -> None:
    cloud.add_autoscaled_pool(6, min=6, max=6)
    with cloud.killed(before(step)):
        cloud.scale("--min", str(wanted[0]), "--max", str(wanted[2]))
    cloud.scaler("runs", "resume", "--yes")
    assert (numbers(cloud), cloud.unfinished()) == (wanted, [])


@on("ack")
def test_the_max_includes_nodes_that_cannot_be_drained(cloud: CloudCluster) -> None:
    cloud.add_autoscaled_pool(6, min=6)
    cloud.scale("--min", "0", "--max", "1", "--partial-shrink", exit_code=2)
    assert numbers(cloud) == (0, 2, 2)


@on("ack")
def test_contradicting_numbers_change_nothing(cloud: CloudCluster) -> None:
    cloud.add_autoscaled_pool(3, min=2)
    wrong = ("--min 13", "--max 1", "--min 5 --max 4", "--min 5 --to 4", "--min 5 --autoscaler pin", "--at-most +1")
    for options in (*wrong, "--at-least 5 --at-most 4", "--at-least 5 --to 6", "--min 5 --rollback"):
        cloud.scale(*options.split(), exit_code=3)
    assert numbers(cloud) == (2, 3, 12)
    cloud.pool.autoscaled = False
    assert cloud.scale("--min", "5", exit_code=3)["error"]["hint"] == naming("--at-least")


def test_terminations_overlap(cloud: CloudCluster) -> None:
    cloud.add_pool(9)
    cloud.fleet.seconds = 300
    seconds = cloud.scale("--to", "3")["data"]["seconds"]["pool_instances_removed"]
    # TKE takes a second operation to lower the size.
    assert (cloud.size(), seconds < 3 * cloud.fleet.seconds) == (3, True)


@on("tke")
def test_a_node_that_was_uncordoned_after_its_drain_stays(cloud: CloudCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    def uncordon_one(_: object, event: Any) -> None:
        if before("pool_instances_removed")(event):
            cloud.kube.uncordon(event.hosts[:1])

    cloud.add_pool(5)
    monkeypatch.setattr("scaler.cli.output.progress.ProgressPrinter.on_event", uncordon_one)
    failed = cloud.scale("--to", "3", exit_code=2)["data"]["failed"]
    assert (list(failed.values()), cloud.size(), cloud.unfinished()) == ([naming("uncordoned")], 4, [])


@on("tke")
def test_a_job_drains_in_batches_and_verifies_only_a_growth(cloud: CloudCluster) -> None:
    cloud.add_pool(7)
    for size, step, batches in ((3, "nodes_drained", [2, 2]), (4, "pool_nodes_verified", [1])):
        cloud.write_jobs(size=scale_job("daily", to=size, max_unavailable=2, verify=True))
        steps = cloud.scaler("job", "run", "size", "--plan")["data"]["plan"]["steps"]
        assert [len(each["hosts"]) for each in steps if each["step"] == step] == batches
        cloud.scaler("job", "run", "size")
        assert cloud.size() == size


@on("tke")
def test_the_plan_of_a_shrink_names_the_cloud_and_the_pool(cloud: CloudCluster) -> None:
    cloud.add_pool(4)
    plan, variables = cloud.text("scale", "--pool", "web", "--to", "3", "--plan", "-v"), cloud.server.variables()
    assert plan == naming("tke", variables["cluster_id"], variables["region"])
    assert plan == naming("nodes of pool web", 4, 3)
    assert cloud.pool.id not in plan
    assert "all existing nodes" not in plan


@on("tke")
def test_pool_check_knows_the_jobs_and_that_no_pool_can_be_copied(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    commands = {each["command"]: each["missing"] for each in cloud.scaler("pool", "check")["data"]["commands"]}
    assert (commands["pool create"], commands["pool delete"]) == (["a pool that can be copied"], [])
    cloud.write_jobs(up=scale_job("daily", pool="wbe", to=6))
    assert cloud.text("pool", "check", exit_code=4) == naming("job up", "no pool wbe")


@on("eks")
def test_pool_show_has_the_names_of_the_nodes(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    assert {each["node"] for each in cloud.scaler("pool", "show", "web")["data"]["instances"]} == cloud.workers().keys()


@on("tke")
def test_with_rejected_credentials_planning_is_retried_and_the_nodes_are_still_counted(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    cloud.write_jobs(up=scale_job("06:00", to=6, job={"guards": {"max_change": 3}, "on_failure": {"retry": 2}}))
    with cloud.rejecting_credentials():
        record = cloud.timer("up", "02 06:00", exit_code=14)
    (sent,) = cloud.notifications()
    assert ([each["exit_code"] for each in record["ran"]], sent["text"]) == ([14] * 3, naming("3 of 3 Ready"))
