"""``scaler replace-node``, on a cloud in memory."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.model.pools import Autoscaling
from tests.unit.cloud.replace.pools import unfinished, with_pods

if TYPE_CHECKING:
    from tests.fakes.managed import Managed

REPLACE = ("replace-node", "web-2", "--yes")


def test_the_new_node_is_added_before_the_old_one_is_removed(managed: Managed) -> None:
    data = with_pods(managed).scaler(*REPLACE)["data"]
    assert managed.cloud.writes == [("set-size", "web"), ("remove-instances", "web")]
    assert (data["added"], data["removed"], managed.api.evicted) == (["web-4"], ["web-2"], ["shop-2"])
    assert managed.layout() == {"web": (3, "aaa")}
    managed.scaler(*REPLACE, exit_code=3)


@pytest.mark.parametrize("per_zone", [False, True])
def test_the_new_node_is_in_the_zone_of_the_old_one(managed: Managed, *, per_zone: bool) -> None:
    data = with_pods(managed, zones=("a", "b", "c"), per_zone=per_zone).scaler(*REPLACE)["data"]
    assert (managed.layout(), data["added"]) == ({"web": (3, "abc")}, ["web-5"])


@pytest.mark.parametrize("switchable", [True, False])
def test_a_pool_at_its_max_keeps_its_limits(managed: Managed, *, switchable: bool) -> None:
    managed.cloud.offers -= set() if switchable else {"autoscaler"}
    with_pods(managed, autoscaled=switchable, min=3, max=3).scaler(*REPLACE)
    assert managed.cloud.by_name["web"].limits == Autoscaling(on=switchable, min=3, max=3)


@pytest.mark.parametrize("argv", [REPLACE, ("scale", "--pool", "web", "--to", "2", "--yes")])
def test_a_node_whose_kubelet_is_silent_is_removed(managed: Managed, argv: tuple[str, ...]) -> None:
    with_pods(managed).api.add_pod("db-0", "web-2", "StatefulSet/db")
    managed.api.of("Node")["web-2"]["status"]["conditions"][0]["status"] = "Unknown"
    managed.api.pod_starts = lambda node: node != "web-2"
    managed.api.pod_ends = lambda pod: pod not in {"db-0", "shop-2"}
    assert managed.scaler(*argv)["data"]["removed"] == ["web-2"]
    assert sorted(managed.api.evicted) == ["db-0", "shop-2"]


def test_a_pod_that_is_slow_to_end_keeps_a_healthy_node(managed: Managed) -> None:
    with_pods(managed).api.pod_ends = lambda pod: pod != "shop-2"
    run = managed.scaler(*REPLACE, "--timeout", "3", exit_code=9)["data"]["run"]
    assert managed.schedulable() == {"web-1", "web-3", "web-4"}
    managed.scaler("replace-node", "web-3", "--yes", exit_code=5)
    managed.scaler("runs", "rollback", run, "--yes")
    assert (managed.schedulable(), unfinished()) == ({"web-1", "web-2", "web-3"}, [])


def test_a_rollback_withdraws_the_request_that_the_cloud_could_not_meet(managed: Managed) -> None:
    with_pods(managed, autoscaled=True, min=1, max=3).cloud.capacity = 0
    run = managed.scaler(*REPLACE, exit_code=17)["data"]["run"]
    assert managed.api.evicted == []
    managed.scaler("runs", "rollback", run, "--yes")
    assert managed.layout() == {"web": (3, "aaa")}
    assert managed.cloud.by_name["web"].limits == Autoscaling(on=True, min=1, max=3)


def test_nodes_that_a_later_run_added_are_not_taken_for_surplus(managed: Managed) -> None:
    with_pods(managed, zones=("a", "b", "c")).cloud.quota = 3
    run = managed.scaler(*REPLACE, exit_code=16)["data"]["run"]
    managed.cloud.quota = 100
    managed.scaler("scale", "--pool", "web", "--to", "6", "--yes")
    managed.scaler("runs", "rollback", run, "--yes", exit_code=3)
    managed.scaler("runs", "resume", run, "--yes", exit_code=3)
    managed.scaler(*REPLACE)
    assert (managed.layout(), unfinished()) == ({"web": (6, "aabbcc")}, [])


@pytest.mark.parametrize("argv", [("--outdated",), ("old", "new"), ("old", "--dead")])
def test_what_only_own_hosts_have_is_refused(managed: Managed, argv: tuple[str, ...]) -> None:
    managed.scaler("replace-node", *argv, "--yes", exit_code=3)
