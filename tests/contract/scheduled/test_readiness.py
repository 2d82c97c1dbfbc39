"""A check that passes means that a job can set its size at its time."""

from __future__ import annotations

import random
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.kube import KubeError
from scaler.cloud import cluster_autoscaler
from tests.fakes.scheduled import on, scale_job
from tests.messages import naming

if TYPE_CHECKING:
    from tests.fakes.scheduled import CloudCluster, OwnCluster, Scheduled

own_and_eks = pytest.mark.parametrize(
    "cluster", ["binary", pytest.param("eks", marks=pytest.mark.cloud)], indirect=True
)


def refusal(cluster: Scheduled, job: str) -> str:
    return str(cluster.scaler("job", "run", job, "--plan", exit_code=5)["error"]["message"])


@on("eks")
def test_a_size_above_the_maximum_fails_pool_check(cloud: CloudCluster) -> None:
    cloud.add_pool(3, max=10)
    cloud.write_jobs(up=scale_job("06:00", at_least=12))
    assert cloud.text("pool", "check", exit_code=4) == naming("job up", "06:00", "max 10")
    assert cloud.text("inventory", "check") == naming("not checked", "limits")
    cloud.write_jobs(up=scale_job("06:00", at_least=10))
    cloud.text("pool", "check")


@on("eks")
def test_job_check_says_that_it_cannot_see_the_cluster_autoscaler(
    cloud: CloudCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(_session: object) -> None:
        raise KubeError("configmaps is forbidden")

    cloud.add_pool(3)
    cloud.write_jobs(up=scale_job("06:00", at_least=4))
    monkeypatch.setattr(cluster_autoscaler, "read_status", refuse)
    assert cloud.text("job", "check") == naming("Cluster Autoscaler", "configmaps is forbidden")


@on("eks", "tke")
def test_the_advice_for_a_size_above_the_maximum_changes_only_that_limit(cloud: CloudCluster) -> None:
    cloud.add_pool(3, max=10)
    cloud.write_jobs(up=scale_job("06:00", at_least=12))
    hint = cloud.scaler("job", "check", exit_code=4)["error"]["hint"]
    command = hint.partition(": scaler ")[2].partition(" --cluster")[0]
    assert "autoscaling" not in cloud.text(*command.split(), "--plan").partition("Result:")[2].splitlines()[0]
    cloud.scaler(*command.split(), "--yes")
    cloud.scaler("job", "check")
    assert (cloud.pool.max, cloud.pool.autoscaled) == (12, False)


@on("tke")
def test_the_plan_of_new_limits_says_that_it_turns_the_autoscaler_on(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    assert cloud.text("pool", "autoscale", "web", "--max", "15", "--plan") == naming(
        "turns the autoscaler", "scale --pool"
    )


@on("aks")
def test_the_advice_for_an_autoscaled_pool_names_the_keys_of_the_job(cloud: CloudCluster) -> None:
    cloud.add_autoscaled_pool(3)
    cloud.write_jobs(up=scale_job("06:00", at_least=6))
    assert cloud.scaler("job", "check", exit_code=4)["error"]["hint"] == naming("min and max", "jobs.yaml")


@on("eks")
def test_a_relative_size_that_nothing_reverses_is_named_as_the_cause(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    cloud.write_jobs(up=scale_job("06:00", to="+2"))
    assert cloud.scaler("job", "check", exit_code=4)["error"]["hint"] == naming("relative", "at_least")


@on("tke")
def test_a_persons_unfinished_run_fails_only_the_jobs_of_its_pool(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    cloud.add_named_pool("batch", 3)
    with cloud.slow():
        run = cloud.scale("--to", "6", exit_code=21)["data"]["run"]
    cloud.write_jobs(down=scale_job("20:00", at_most=3), other=scale_job("20:00", pool="batch", at_most=2))
    assert cloud.scaler("job", "check", "down", exit_code=4)["error"]["message"] == naming("job down", run)
    cloud.scaler("job", "check", "other")
    cloud.scaler("runs", "abandon", run, "--yes")
    cloud.scaler("job", "check")


@own_and_eks
def test_a_job_that_names_an_unknown_node_is_found(cluster: Scheduled) -> None:
    def job(action: str, host: str) -> dict[str, Any]:
        return {"schedule": "06:00", "action": {"do": action, "hosts": [host]}}

    known = min(cluster.workers())
    cluster.write_jobs(typo=job("verify", "w99"), fine=job("verify", known), remove=job("remove-node", "w99"))
    assert refusal(cluster, "typo") == naming("w99")
    checks = cluster.scaler("job", "check", "fine", "remove")["data"]["checks"]
    assert [check["message"] for check in checks if check["check"] == "hosts"] == [naming("job remove", "w99")]


@on("eks")
@pytest.mark.parametrize("schedule", ["Mon 06:00", "*-11-27 06:00"])
def test_a_size_is_compared_with_the_limits_that_an_earlier_job_leaves(cloud: CloudCluster, schedule: str) -> None:
    cloud.add_pool(3)
    cloud.wait_until("02T01:00")
    cloud.write_jobs(up=scale_job(schedule, at_least=6), down=scale_job("Fri 20:00", min=1, max=4))
    assert refusal(cloud, "up") == naming("06:00", "max 4")
    cloud.scaler("job", "run", "down", "--plan")


@on("eks")
def test_a_limit_that_an_earlier_job_raises_allows_the_size(cloud: CloudCluster) -> None:
    cloud.add_pool(3, max=4)
    cloud.wait_until("02T01:00")
    cloud.write_jobs(up=scale_job("06:00", at_least=6), wider=scale_job("05:00", min=1, max=8))
    cloud.scaler("pool", "check")


@on("gke")
def test_a_size_that_the_zones_allow_only_for_a_shrink_is_refused(cloud: CloudCluster) -> None:
    cloud.add_pool(6)
    cloud.write_jobs(day=scale_job("06:00", at_least=4, at_most=5), night=scale_job("20:00", at_most=3))
    assert refusal(cloud, "day") == naming("3 zones")


@on("tke")
def test_max_change_only_warns_of_a_size_that_the_autoscaler_may_reach(cloud: CloudCluster) -> None:
    cloud.add_autoscaled_pool(3)
    night = scale_job("20:00", min=1, max=3, job={"guards": {"max_change": 4}})
    cloud.write_jobs(day=scale_job("06:00", min=6, max=12), night=night)
    checks = cloud.scaler("job", "run", "night", "--plan")["data"]["checks"]
    assert naming("12 nodes", "max_change") in [check["message"] for check in checks]


@own_and_eks
@pytest.mark.parametrize(("guard", "refused", "allowed"), [("max_change", 4, 5), ("min_ready", 3, 1)])
def test_guards_are_checked_at_the_size_of_the_night(
    cluster: Scheduled, guard: str, refused: int, allowed: int
) -> None:
    night = scale_job("20:00", at_most=1)
    cluster.write_jobs(up=scale_job("06:00", at_least=6, job={"guards": {guard: refused}}), night=night)
    assert refusal(cluster, "up") == naming("06:00", guard)
    cluster.write_jobs(up=scale_job("06:00", at_least=6, job={"guards": {guard: allowed}}), night=night)
    cluster.scaler("job", "check", "up")


@on("aks")
def test_the_last_system_pool_is_not_scheduled_to_zero(cloud: CloudCluster) -> None:
    cloud.server.put("web", 2, mode="System", availabilityZones=["1"])
    cloud.write_jobs(night=scale_job("20:00", at_most=0))
    assert cloud.text("pool", "check", exit_code=4) == naming("job night", "system")


@on("eks")
def test_only_the_job_that_drains_needs_the_right_to_evict(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    cloud.kube.authorizes = lambda spec: spec["resourceAttributes"].get("subresource") != "eviction"
    cloud.write_jobs(up=scale_job("06:00", at_least=6), down=scale_job("20:00", at_most=3))
    assert refusal(cloud, "down") == naming("pods/eviction")
    cloud.scaler("job", "run", "up", "--plan")


def test_a_frequent_job_still_counts_at_the_time_of_a_rare_one(own: OwnCluster) -> None:
    sale = scale_job("*-11-27 06:00", at_least=6, job={"guards": {"max_change": 2}})
    own.write_jobs(floor=scale_job("minutely", at_least=4), down=scale_job("20:00", at_most=2), sale=sale)
    own.scaler("job", "check")


def test_relative_sizes_run_out_of_hosts(own: OwnCluster) -> None:
    own.write_jobs(up=scale_job("06:00", to="+2"), down=scale_job("Mon..Fri 20:00", to="-2"))
    assert refusal(own, "up") == naming("standby")
    own.write_jobs(up=scale_job("06:00", to="+2"), down=scale_job("20:00", to="-2"))
    own.scaler("job", "check")


@own_and_eks
def test_min_ready_lets_a_broken_node_leave(cluster: Scheduled) -> None:
    for key in [key for key in cluster.kube.objects if key[:2] == ("Pod", "default")]:
        del cluster.kube.objects[key]
    name, node = next(iter(cluster.workers().items()))
    node["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
    guards = {"guards": {"min_ready": len(cluster.kube.of("Node")) - 1}}
    cluster.write_jobs(down=scale_job("20:00", at_most=2, job=guards))
    cluster.scaler("job", "run", "down", "--plan")
    assert cluster.scaler("job", "run", "down")["data"]["removed"] == [name]
    cluster.write_jobs(down=scale_job("20:00", at_most=1, allow_pending=True, job=guards))
    cluster.scaler("job", "run", "down", exit_code=5)


def test_a_skipped_job_is_no_error(own: OwnCluster, capsys: pytest.CaptureFixture[str]) -> None:
    own.write_jobs(up=scale_job("06:00", at_least=4, job={"enabled": False}))
    own.text("job", "run", "up", "--scheduled", exit_code=31)
    assert capsys.readouterr().err.startswith("skipped: job up")


def assert_predicts(cluster: Scheduled, actions: list[dict[str, Any]], draw: random.Random) -> None:
    """Hold the forecast to real runs: exactly the jobs fail for which it says so."""
    jobs = {}
    for day, action in enumerate(actions, 10):
        guards = draw.choice([{}, {}, {"max_change": 2}, {"min_ready": 4}])
        jobs[f"day{day}"] = scale_job(f"2026-03-{day} 06:00", job={"guards": guards}, **action)
    cluster.write_jobs("UTC", **jobs)
    checks = cluster.scaler("job", "check", exit_code=None)["data"]["checks"]
    sizes = [check for check in checks if check["check"] == "sizes"]
    for day, check in zip(range(10, 10 + len(actions)), sizes, strict=True):
        record = cluster.timer(f"day{day}", f"{day}T06:00", exit_code=None)
        fails = check["result"] == "refused" and "if the autoscaler" not in check["message"]
        assert bool(record["exit_code"]) == fails, (actions, check, record["message"])


def draw_size(draw: random.Random) -> dict[str, Any]:
    size = draw.randint(2, 10)
    return draw.choice([{"to": size}, {"at_least": size}, {"at_most": size}, {"to": "+3"}])


@pytest.mark.sampled(every=25)
@pytest.mark.parametrize("seed", range(5))
def test_the_forecast_of_a_cloud_is_what_happens(cloud: CloudCluster, seed: int) -> None:
    draw = random.Random(f"{cloud.server.kind}{seed}")  # noqa: S311 - a seeded test
    (cloud.add_autoscaled_pool if seed % 2 else cloud.add_pool)(3, min=3, max=9)
    actions = []
    for _ in range(7):
        limits = {"min": draw.choice([2, 3, 6]), "max": draw.choice([6, 7, 12])}
        autoscaler = {"autoscaler": draw.choice(["keep", "pin", "disable"])}
        actions.append(draw.choice([draw_size(draw), draw_size(draw) | autoscaler, limits]))
    assert_predicts(cloud, actions, draw)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(3))
def test_the_forecast_of_hosts_is_what_happens(own: OwnCluster, seed: int) -> None:
    draw = random.Random(seed)  # noqa: S311 - a seeded test
    assert_predicts(own, [draw_size(draw) for _ in range(6)], draw)
