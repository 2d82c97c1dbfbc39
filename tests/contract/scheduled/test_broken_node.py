"""A growth waits only for the machines that it has requested."""

from __future__ import annotations

from unittest.mock import patch

import pytest

from tests.fakes.scheduled import CloudCluster, on, scale_job
from tests.messages import naming


def break_one(cloud: CloudCluster, how: str = "not Ready") -> str:
    """Break a node of the pool, and return the name by which scaler knows it."""
    machine = cloud.pool.machines[0]
    if how == "not Ready":
        cloud.break_node(machine.node)
        return str(machine.node)
    cloud.remove(machine.node)
    return "has no node"


def test_a_job_whose_pool_has_its_size_does_not_wait_for_a_broken_node(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    break_one(cloud)
    cloud.write_jobs(up=scale_job("06:00", at_least=3))
    record = cloud.timer("up", "02 06:00")
    assert (record["ended"][11:16], record["changed"]) == ("06:00", False)


@on("tke")
@pytest.mark.parametrize("how", ["not Ready", "deleted"])
@pytest.mark.parametrize("size", ["--to 3", "--to +0", "--at-least 3", "--min 3", "--to 6", "--min 6"])
def test_each_size_warns_of_the_broken_node(cloud: CloudCluster, how: str, size: str) -> None:
    cloud.add_pool(3)
    name = break_one(cloud, how)
    result = cloud.scale(*size.split())
    assert [each for each in result["data"]["plan"]["warnings"] if name in each] == [
        naming(name, "scaler replace-node")
    ]


def test_a_resumed_growth_does_not_wait_for_an_old_machine_without_a_node(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    break_one(cloud, "deleted")
    with cloud.slow():
        cloud.scale("--to", "6", exit_code=21)
    cloud.wait_until("02 06:00")
    assert len(cloud.scaler("runs", "resume", "--yes")["data"]["added"]) == 3


@on("tke")
def test_a_repeated_growth_still_waits_for_the_machines_that_have_not_joined(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    name = break_one(cloud)
    with patch.object(cloud.fleet, "joins", new=False):
        for _ in range(3):
            message = cloud.scale("--to", "4", exit_code=21)["error"]["message"]
            assert cloud.pool.machines[-1].id in message
            assert name not in message


@on("tke")
def test_a_node_that_breaks_during_the_growth_is_not_waited_for(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    growth = cloud.start(lambda: cloud.scale("--to", "4"))
    cloud.clock.sleep(30)
    name = break_one(cloud)
    assert growth.result()["data"]["later"][name] == naming("not Ready")


@on("gke")
def test_the_clouds_errors_are_shown_once_while_a_job_waits(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    cloud.write_jobs(up=scale_job("06:00", to=6))
    with cloud.without_capacity():
        job = cloud.start_timer("up", "02 06:00", exit_code=17)
        cloud.wait_until("02 06:07")
        (run,) = cloud.scaler("runs", "list")["data"]["runs"]
        assert (run["status"], cloud.text("runs", "show", run["run"]).count("RESOURCE_POOL_EXHAUSTED")) == (
            "running",
            1,
        )
        job.result()
