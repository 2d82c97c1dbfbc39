"""Operations of GKE and AKS that last longer than scaler waits."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.fakes.controllers import before
from tests.fakes.scheduled import on, scale_job
from tests.messages import naming
from tests.servers.rig import ZONES

if TYPE_CHECKING:
    from tests.fakes.scheduled import CloudCluster


@on("gke")
@pytest.mark.parametrize("seconds", [0, 35 * 60])
@pytest.mark.parametrize("command", ["scale --pool web --to 6", "pool create new --like web --size 3"])
def test_a_stockout_is_reported_whenever_gke_gives_up(cloud: CloudCluster, command: str, seconds: int) -> None:
    cloud.add_pool(3)
    cloud.server.faults.sold_out, cloud.server.stockout_seconds = 3, seconds
    error = cloud.scaler(*command.split(), "--yes", exit_code=17)["error"]
    assert "ZONE_RESOURCE_POOL_EXHAUSTED" in error["message"]


@on("gke")
def test_a_stockout_is_rolled_back_once_gke_has_given_up(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    cloud.server.faults.sold_out, cloud.server.stockout_seconds = 3, 900
    cloud.scale("--to", "6", "--rollback", exit_code=17)
    assert cloud.size() == 3


@on("aks", "gke")
@pytest.mark.parametrize("one_at_a_time", [False, True])
def test_another_pool_grows_as_soon_as_the_cloud_allows_it(cloud: CloudCluster, *, one_at_a_time: bool) -> None:
    cloud.add_pool(3)
    cloud.server.add_pool("other", 1)
    cloud.server.one_at_a_time, cloud.fleet.seconds = one_at_a_time, 1000
    cloud.scale("--to", "6", exit_code=21)
    cloud.fleet.seconds = 60
    assert len(cloud.scaler("scale", "--pool", "other", "--to", "2", "--yes")["data"]["added"]) == 1
    assert cloud.pool.busy is not one_at_a_time


@on("aks", "gke")
def test_a_job_grows_its_pool_after_an_upgrade_of_the_control_plane(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    cloud.write_jobs(up=scale_job("06:00", at_least=6))
    cloud.server.is_upgrading = True
    job = cloud.start_timer("up", "02 06:00")
    cloud.wait_until("02 06:08")
    cloud.server.is_upgrading = False
    assert (job.result()["result"], cloud.size(), cloud.notifications()) == ("done", 6, [])


@on("aks")
@pytest.mark.parametrize(("resized_to", "exit_code", "size"), [(3, 0, 6), (4, 15, 4)])
def test_an_upgrade_that_changes_the_pool_delays_a_growth_unless_the_pool_is_resized(
    cloud: CloudCluster, resized_to: int, exit_code: int, size: int
) -> None:
    cloud.add_pool(3)
    cloud.server.is_upgrading = True
    growth = cloud.start(lambda: cloud.scale("--to", "6", exit_code=exit_code))
    cloud.clock.sleep(200)
    cloud.fleet.want(cloud.pool, resized_to)
    cloud.fleet.finish_all()
    cloud.pool.version += 1
    cloud.server.is_upgrading = False
    growth.result()
    assert cloud.size() == size


@on("gke")
@pytest.mark.parametrize("then", ["resume", "rollback"])
@pytest.mark.parametrize("command", ["replace-node {node}", "pool replace web new"])
def test_an_interrupted_replacement_restores_the_settings_of_the_autoscaler(
    cloud: CloudCluster, command: str, then: str
) -> None:
    cloud.add_autoscaled_pool(2, zones=ZONES["gke"][:1])
    settings = {"locationPolicy": "ANY", "autoprovisioned": True}
    cloud.pool.more["autoscaling"] = {"enabled": True, "totalMaxNodeCount": 12, **settings}
    with cloud.killed(before("nodes_cordoned")):
        cloud.text(*command.format(node=cloud.pool.machines[0].node).split(), "--yes")
    assert not cloud.pool.autoscaled
    cloud.forget_drivers()
    cloud.scaler("runs", then, cloud.unfinished()[0]["run"], "--yes")
    (pool,) = cloud.fleet.pools.values()
    assert pool.more["autoscaling"].items() >= settings.items()


@on("aks", "gke")
def test_a_growth_can_be_resumed_after_an_upgrade_that_outlasts_the_wait(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    cloud.server.is_upgrading = True
    error = cloud.scale("--to", "6", exit_code=21)["error"]
    assert (error["message"], error["hint"]) == (naming("the cluster"), naming("scaler runs resume"))
    cloud.server.is_upgrading = False
    cloud.scaler("runs", "resume", "--yes")
    assert cloud.size() == 6


@on("gke")
@pytest.mark.parametrize("state", ["stopped", "unrepaired"])
def test_an_old_instance_that_does_not_run_is_not_waited_for(cloud: CloudCluster, state: str) -> None:
    cloud.add_pool(3)
    broken = cloud.pool.machines[0]
    broken.state = state
    assert len(cloud.scale("--to", "6")["data"]["added"]) == 3
    cloud.scaler("remove-node", broken.node, "--yes")
    assert cloud.size() == 5
