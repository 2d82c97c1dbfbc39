"""What status and its job report: cordons, shortages that have ended, and the problems by name."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.cli.output.progress import ProgressPrinter
from tests.fakes.scheduled import on, scale_job
from tests.messages import naming

if TYPE_CHECKING:
    from scaler.engine.events import Event
    from tests.fakes.scheduled import CloudCluster, Scheduled

# What each cloud's server says about a machine that it cannot start.
SHORTAGES = {
    "ack": "could not be created",
    "aks": "capacity",
    "eks": "capacity",
    "gke": "ZONE_RESOURCE_POOL_EXHAUSTED",
    "tke": "sold out",
}
HEALTH = {"schedule": "hourly", "action": {"do": "status"}}
both_kinds = pytest.mark.parametrize("cluster", ["binary", pytest.param("tke", marks=pytest.mark.cloud)], indirect=True)


def problems(cluster: Scheduled, exit_code: int = 0) -> str:
    return "; ".join(each["message"] for each in cluster.scaler("status", exit_code=exit_code)["data"]["problems"])


@both_kinds
def test_some_cordons_are_a_warning_and_all_are_a_failure(cluster: Scheduled) -> None:
    *some, last = cluster.workers()
    cluster.kube.cordon(some)
    assert problems(cluster) == naming(*some)
    cluster.kube.cordon([last])
    first = cluster.scaler("status", exit_code=4)["data"]["problems"][0]
    assert first["next"] == naming("uncordon", *some, last)


@both_kinds
def test_a_job_that_finds_its_size_names_the_cordoned_nodes(cluster: Scheduled) -> None:
    name = min(cluster.workers())
    cluster.kube.cordon([name])
    cluster.write_jobs(up=scale_job("daily", at_least=3))
    assert cluster.text("job", "run", "up") == naming("cordoned", name)
    assert cluster.text("scale", "--pool", "web", "--to", "3", "--yes") == naming("cordoned", name)


@both_kinds
def test_a_notification_names_the_problems(cluster: Scheduled) -> None:
    name = min(cluster.workers())
    cluster.workers()[name]["status"]["conditions"][0]["status"] = "False"
    cluster.write_jobs(health=HEALTH)
    cluster.scaler("job", "run", "health", exit_code=4)
    (notification,) = cluster.notifications()
    assert notification["text"] == naming(name)


@on("eks")
def test_a_broken_node_has_the_command_that_replaces_it(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    name = min(cloud.workers())
    cloud.break_node(name)
    problem = cloud.scaler("status", exit_code=4)["data"]["problems"][0]
    assert (problem["message"], problem["next"]) == (naming(name, "not Ready"), naming(f"scaler replace-node {name}"))


@on("tke")
def test_an_unfinished_growth_is_not_blamed_for_a_cordon(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    name = min(cloud.workers())
    with cloud.without_capacity():
        cloud.scale("--to", "5", exit_code=2)
    cloud.kube.cordon([name])
    found = cloud.scaler("status", exit_code=4)["data"]["problems"]
    assert [each["next"] for each in found if "cordoned" in each["message"]] == [naming("uncordon", name)]


@on("eks")
def test_the_drain_of_a_whole_pool_is_no_failure(cloud: CloudCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    cloud.add_pool(3)
    cloud.server.add_pool("batch", 2)
    seen = []

    def check(_: object, event: Event) -> None:
        if event.kind == "step-done":
            seen.append(cloud.scaler("status", exit_code=None))

    monkeypatch.setattr(ProgressPrinter, "on_event", check)
    cloud.scaler("scale", "--pool", "batch", "--to", "0", "--yes")
    assert {each["exit_code"] for each in seen} == {0}
    assert str(seen) == naming("2 of 2 nodes are cordoned")


@on("tke")
def test_a_pool_of_one_node_and_an_autoscalers_drain_are_no_failure(cloud: CloudCluster) -> None:
    cloud.add_pool(2)
    for node in cloud.workers().values():
        node["spec"]["taints"] = [{"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"}]
    cloud.pool.target = 0
    cloud.server.add_pool("tools", 1)
    cloud.kube.cordon(cloud.workers())
    assert problems(cloud) == naming("2 of 2", "1 of 1")


def test_a_shortage_is_a_failure_only_until_the_pool_has_its_nodes(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    with cloud.without_capacity():
        run = cloud.scale("--to", "6", exit_code=None)["data"]["run"]
    cloud.wait_until("01 12:00")
    cloud.scaler("runs", "abandon", run, "--yes")
    (problem,) = cloud.scaler("status", exit_code=4)["data"]["problems"]
    assert problem["message"] == naming("5 of 6", SHORTAGES[cloud.server.kind])
    # The cloud tries again by itself.
    cloud.fleet.want(cloud.pool, 6)
    cloud.fleet.finish_all()
    cloud.fleet.settle()
    cloud.scaler("status")


@on("eks")
def test_another_error_is_a_failure_although_the_pool_has_its_nodes(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    cloud.pool.more["issues"] = [{"code": "IamNodeRoleNotFound", "message": "The role was deleted."}]
    assert problems(cloud, exit_code=4) == naming("IamNodeRoleNotFound")


@on("gke")
def test_of_gkes_conditions_only_a_stockout_ends_by_itself(cloud: CloudCluster) -> None:
    cloud.add_pool(3, state="degraded")
    for code, exit_code in (("GCE_STOCKOUT", 0), ("GKE_SERVICE_ACCOUNT_DELETED", 4)):
        cloud.pool.more["fields"] = {"conditions": [{"code": code, "message": "An error."}]}
        assert problems(cloud, exit_code) == naming(code)
