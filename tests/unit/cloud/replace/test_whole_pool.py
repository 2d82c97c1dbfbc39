"""``scaler pool replace``, on a cloud in memory."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.model.pools import Autoscaling
from tests.fakes.managed import LABEL, Managed
from tests.unit.cloud.replace.pools import AUTOSCALED, REPLACE, unfinished, with_pods

if TYPE_CHECKING:
    from pathlib import Path


def test_the_new_pool_grows_while_the_old_one_is_drained(managed: Managed) -> None:
    data = with_pods(managed).scaler(*REPLACE, "--machine", "large")["data"]
    grow, remove = ("set-size", "web2"), ("remove-instances", "web")
    assert managed.cloud.writes == [("create", "web2"), remove, grow, remove, grow, ("delete", "web")]
    assert (managed.layout(), managed.cloud.by_name["web2"].machine) == ({"web2": (3, "aaa")}, "large")
    assert (data["added"], data["removed"]) == (["web2-1", "web2-2", "web2-3"], ["web-1", "web-2", "web-3"])
    assert managed.cloud.peak == 4
    assert {pod["spec"]["nodeName"] for pod in managed.api.of("Pod").values()} <= managed.schedulable()


def test_a_plan_changes_nothing_and_shows_the_sizes(managed: Managed) -> None:
    with_pods(managed, 6, zones=("a", "b", "c"), **AUTOSCALED)
    text = " ".join(managed.text(*REPLACE, "--machine", "large", "--plan").split())
    assert [part for part in ("machine type large", "3, then 6", "min 2 and max 9") if part not in text] == []
    assert "web-6" in managed.text(*REPLACE, "--plan", "--verbose", "--verify")
    assert (managed.cloud.writes, len(managed.schedulable())) == ([], 6)


@pytest.mark.parametrize("per_zone", [False, True])
def test_each_round_replaces_one_node_in_each_zone(managed: Managed, *, per_zone: bool) -> None:
    with_pods(managed, 6, zones=("a", "b", "c"), per_zone=per_zone)
    steps = managed.scaler(*REPLACE)["data"]["plan"]["steps"]
    cordoned = [step["hosts"] for step in steps if step["step"] == "nodes_cordoned"]
    assert cordoned == [["web-1", "web-2", "web-3"], ["web-4", "web-5", "web-6"]]
    assert (managed.layout(), managed.cloud.peak) == ({"web2": (6, "aabbcc")}, 9)


@pytest.mark.parametrize("switchable", [True, False])
def test_the_new_pool_gets_the_limits_and_the_autoscaler(managed: Managed, *, switchable: bool) -> None:
    managed.cloud.offers -= set() if switchable else {"autoscaler"}
    with_pods(managed, autoscaled=switchable, min=3, max=3).scaler(*REPLACE)
    assert managed.cloud.by_name["web2"].limits == Autoscaling(on=switchable, min=3, max=3)


def test_a_larger_size_widens_the_limits_and_a_smaller_one_is_refused(managed: Managed) -> None:
    with_pods(managed, autoscaled=True, min=1, max=4).scaler(*REPLACE, "--size", "2", exit_code=5)
    assert managed.scaler(*REPLACE, "--size", "6")["data"]["warnings"]
    assert (managed.layout()["web2"][0], managed.cloud.by_name["web2"].max) == (6, 6)


def test_an_empty_pool_is_replaced(managed: Managed) -> None:
    with_pods(managed, 0, autoscaled=True, min=0, max=5).scaler(*REPLACE)
    assert (managed.layout(), managed.cloud.by_name["web2"].max) == ({"web2": (0, "")}, 5)


@pytest.mark.parametrize(
    ("pool", "argv", "code"),
    [
        ({}, ("web", "web"), 3),
        ({}, ("wbe", "web2"), 3),
        ({}, ("web", "web 2"), 3),
        ({}, ("web", "web2", "--machine", "huge"), 3),
        ({"protected": True}, ("web", "web2"), 5),
        ({"stopped": 1}, ("web", "web2"), 5),
        ({"attached": 1}, ("web", "web2"), 5),
        ({"zones": ("a", "b", "c"), "per_zone": True}, ("web", "web2", "--size", "4"), 5),
    ],
)
def test_refuses_what_cannot_succeed(managed: Managed, pool: dict[str, Any], argv: tuple[str, ...], code: int) -> None:
    with_pods(managed, **pool).scaler("pool", "replace", *argv, "--yes", exit_code=code)
    assert managed.cloud.writes == []


@pytest.mark.parametrize(("selector", "code"), [({LABEL: "web"}, 4), ({"tier": "web"}, 0)])
def test_refuses_pods_that_select_the_old_pool_by_name(managed: Managed, selector: dict[str, str], code: int) -> None:
    with_pods(managed, pod={"nodeSelector": selector}).scaler(*REPLACE, exit_code=code)
    assert bool(managed.cloud.writes) == (code == 0)


def test_refuses_a_budget_that_never_allows_an_eviction(managed: Managed) -> None:
    status = {"observedGeneration": 1, "expectedPods": 3, "currentHealthy": 3, "desiredHealthy": 3}
    spec = {"selector": {"matchLabels": {"app": "shop"}}, "minAvailable": 3}
    with_pods(managed).api.add("PodDisruptionBudget", "shop", "default", spec=spec, status=status)
    assert "default/shop" in managed.scaler(*REPLACE, exit_code=4)["error"]["message"]
    assert managed.cloud.writes == []


def test_annotations_protect_a_node_by_default(managed: Managed) -> None:
    with_pods(managed, pod={"annotations": {"karpenter.sh/do-not-disrupt": "true"}})
    managed.scaler(*REPLACE, exit_code=4)


def test_no_node_is_drained_if_the_pods_do_not_fit_on_the_new_machines(managed: Managed) -> None:
    with_pods(managed, pod={"containers": [{"name": "c", "resources": {"requests": {"cpu": "3"}}}]})
    error = managed.scaler(*REPLACE, "--machine", "small", exit_code=9)["error"]
    assert ("shop-1" in error["message"], managed.api.evicted) == (True, [])
    assert f"scaler runs rollback {unfinished()[0]}" in error["hint"]
    managed.scaler(*REPLACE, "--machine", "large", exit_code=3)
    managed.scaler("runs", "rollback", unfinished()[0], "--yes")
    assert (managed.layout(), unfinished()) == ({"web": (3, "aaa")}, [])
    managed.scaler(*REPLACE, "--machine", "large")


def test_waits_until_the_first_taints_of_a_new_node_are_removed(managed: Managed) -> None:
    def taint_for_a_minute() -> None:
        if node := managed.api.of("Node").get("web2-1"):
            taint = {"key": "node.cilium.io/agent-not-ready", "effect": "NoSchedule"}
            node["spec"]["taints"] = [taint] if managed.clock.monotonic() < 60 else []

    with_pods(managed, 1).api.before_get.append(taint_for_a_minute)
    managed.scaler(*REPLACE)
    assert managed.clock.monotonic() > 60


def test_warns_of_labels_and_taints_that_were_set_by_hand(managed: Managed) -> None:
    node = with_pods(managed).api.of("Node")["web-2"]
    node["metadata"]["labels"]["team"] = "shop"
    node["spec"]["taints"] = [{"key": "slow", "effect": "PreferNoSchedule"}]
    (warning,) = managed.scaler(*REPLACE)["data"]["warnings"]
    assert "label team, taint slow" in warning


def test_a_quota_leaves_the_old_pool_as_it_is(managed: Managed) -> None:
    with_pods(managed, **AUTOSCALED).cloud.quota = 4
    managed.scaler(*REPLACE, "--max-surge", "3", exit_code=16)
    assert managed.cloud.writes == []
    managed.scaler(*REPLACE, "--max-surge", "1")
    assert (managed.layout(), unfinished()) == ({"web2": (3, "aaa")}, [])


@pytest.mark.parametrize("then", ["resume", "again", "rollback"])
def test_a_cloud_without_capacity_stops_the_drain(managed: Managed, then: str) -> None:
    with_pods(managed, **AUTOSCALED).cloud.capacity = 1
    data = managed.scaler(*REPLACE, exit_code=17)["data"]
    assert (data["added"], data["removed"]) == (["web2-1"], ["web-1"])
    assert managed.schedulable() == {"web2-1", "web-2", "web-3"}
    managed.scaler("pool", "replace", "web", "web3", "--yes", exit_code=5)
    managed.cloud.refill("web" if then == "rollback" else "web2")
    argv = {"resume": ("runs", "resume", "--yes"), "rollback": ("runs", "rollback", data["run"], "--yes")}
    managed.scaler(*argv.get(then, REPLACE))
    stays = "web" if then == "rollback" else "web2"
    assert (managed.layout(), unfinished()) == ({stays: (3, "aaa")}, [])
    assert managed.cloud.by_name[stays].limits == Autoscaling(on=True, min=2, max=9)
    managed.scaler("runs", "rollback", data["run"], "--yes", exit_code=3)


def test_a_node_that_joins_the_old_pool_is_drained_before_the_pool_is_deleted(managed: Managed) -> None:
    def add_a_node() -> None:
        managed.cloud.after_write = lambda: None
        managed.cloud._resize("web", 4)
        managed.cloud.refill("web")
        managed.api.add_pod("late", "web-4", "ReplicaSet/late")

    with_pods(managed).cloud.after_write = add_a_node
    assert "web-4" in managed.scaler(*REPLACE, exit_code=15)["error"]["message"]
    managed.scaler("runs", "resume", "--yes")
    assert ("late" in managed.api.evicted, list(managed.layout())) == (True, ["web2"])


def test_a_new_node_that_fails_the_smoke_tests_gets_no_pods(managed: Managed) -> None:
    with_pods(managed).api.pod_starts = lambda node: node != "web2-2"
    data = managed.scaler(*REPLACE, "--verify", exit_code=2)["data"]
    assert (data["removed"], {"web-2", "web-3"} <= managed.schedulable()) == (["web-1"], True)


def test_a_finished_replacement_and_other_changes_are_not_rolled_back(managed: Managed) -> None:
    managed.scaler("runs", "rollback", with_pods(managed).scaler(*REPLACE)["data"]["run"], "--yes", exit_code=5)
    run = managed.scaler("scale", "--pool", "web2", "--to", "4", "--yes")["data"]["run"]
    managed.scaler("runs", "rollback", run, "--yes", exit_code=3)


@pytest.mark.parametrize("argv", [REPLACE, ("pool", "delete", "web")])
def test_warns_of_jobs_that_name_the_old_pool(managed: Managed, tmp_path: Path, argv: tuple[str, ...]) -> None:
    with_pods(managed).cloud.add("batch", 1)
    job = "  {0}-up: {{schedule: '0 8 * * *', action: {{do: scale, pool: {0}, to: 5}}}}\n"
    (tmp_path / "jobs.yaml").write_text("jobs:\n" + job.format("web") + job.format("batch"))
    (action,) = [each for each in managed.scaler(*argv, "--plan")["findings"] if each["kind"] == "action"]
    assert "job web-up" in action["message"]


def test_a_copy_gets_another_machine_type_that_is_checked_in_the_plan(managed: Managed) -> None:
    create = ("pool", "create", "big", "--like", "web", "--size", "1", "--yes", "--machine")
    with_pods(managed).scaler(*create, "huge", "--plan", exit_code=3)
    managed.scaler(*create, "large")
    assert managed.cloud.by_name["big"].machine == "large"
