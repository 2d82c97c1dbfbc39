"""No node is terminated before it was checked for data, and exit code 0 means that the request is done."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.cloud.steps.pools import PoolDeleted
from scaler.cloud.steps.remove_instances import PoolInstancesRemoved
from scaler.model.pools import Operation, PoolError, Progress
from tests.fakes.managed import RebalancingPools
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.model.pools import Pool
    from tests.fakes.managed import Managed

PICKS = ("scale", "--pool", "web", "--provider-picks")
HOST_PATH = {
    "volumes": [{"name": "data", "hostPath": {"path": "/data/mysql"}}],
    "containers": [{"name": "db", "volumeMounts": [{"name": "data", "mountPath": "/var/lib/mysql"}]}],
}


def add_database(managed: Managed, node: str) -> None:
    managed.api.add_pod("db-0", node, "StatefulSet/db", **HOST_PATH)


def found(envelope: dict[str, Any]) -> list[str]:
    return [f"{each['kind']}: {each['cause']}" for each in envelope.get("findings", ())]


def before_deletion(monkeypatch: pytest.MonkeyPatch, change: Callable[[], None], step: Any = PoolDeleted) -> None:
    """Let ``change`` happen between the drains and the ``step`` that terminates machines."""
    apply = step.apply

    def change_and_apply(*arguments: Any) -> object:
        change()
        return apply(*arguments)

    monkeypatch.setattr(step, "apply", change_and_apply)


@pytest.mark.parametrize("node", ["web-1", "web-3"])
def test_the_cloud_may_not_choose_among_nodes_with_data(managed: Managed, node: str) -> None:
    managed.cloud.add("web", 3)
    add_database(managed, node)
    error = managed.scaler(*PICKS, "--to", "2", "--yes", exit_code=4)["error"]
    assert (error["message"], error["hint"]) == (naming(node, "db-0"), naming("--allow-volume-loss"))
    assert managed.cloud.writes == []
    assert "the cloud chooses" in managed.text(*PICKS, "--to", "2", "--allow-volume-loss", "--plan")


@pytest.mark.parametrize("command", [("scale", "--pool", "web"), PICKS])
def test_a_pool_with_pods_goes_to_zero_only_with_allow_pending(managed: Managed, command: tuple[str, ...]) -> None:
    managed.cloud.add("web", 2)
    managed.api.add_pod("shop", "web-1", "ReplicaSet/shop")
    assert "--allow-pending" in managed.scaler(*command, "--to", "0", "--yes", exit_code=4)["error"]["hint"]
    managed.scaler(*command, "--to", "0", "--allow-pending", "--plan")


def test_a_shrink_that_the_cloud_has_failed_is_not_done(managed: Managed, monkeypatch: pytest.MonkeyPatch) -> None:
    managed.cloud.add("web", 3)

    def only_record(pool: Pool, size: int) -> Operation:
        managed.cloud.by_name["web"] = pool.model_copy(update={"target": size})
        return Operation(change="set-size", pool=pool.id, target=size, started=managed.clock.now())

    failed = Progress(state="failed", cause="cloud", troubles=(PoolError(message="the machines are protected"),))
    monkeypatch.setattr(managed.cloud, "set_size", only_record)
    monkeypatch.setattr(managed.cloud, "poll", lambda _: failed)
    assert "protected" in managed.scaler(*PICKS, "--to", "2", "--yes", exit_code=13)["error"]["message"]


@pytest.mark.parametrize("has_data", [False, True])
def test_a_node_that_joins_while_its_pool_is_drained_is_checked_and_drained(
    managed: Managed, monkeypatch: pytest.MonkeyPatch, *, has_data: bool
) -> None:
    managed.cloud.add("web", 1)
    managed.cloud.add("db", 1)

    def join() -> None:
        managed.cloud.by_name["web"] = managed.cloud.by_name["web"].model_copy(update={"target": 2})
        managed.cloud.refill("web")
        managed.api.add_pod("db-0", "web-2", "StatefulSet/db", **(HOST_PATH if has_data else {}))

    before_deletion(monkeypatch, join)
    # The cloud fails the test if it terminates a node with pods.
    managed.scaler("pool", "delete", "web", "--yes", exit_code=9 if has_data else 0)
    assert managed.schedulable() == ({"web-1", "web-2", "db-1"} if has_data else {"db-1"})


@pytest.mark.parametrize("has_data", [False, True])
@pytest.mark.parametrize(
    ("step", "command"), [(PoolDeleted, "pool delete web"), (PoolInstancesRemoved, "remove-node web-1")]
)
def test_a2_a_node_that_got_a_pod_after_its_drain_is_checked_and_drained_again(
    managed: Managed, monkeypatch: pytest.MonkeyPatch, step: type, command: str, *, has_data: bool
) -> None:
    managed.cloud.add("web", 2)
    managed.cloud.add("db", 1)

    def start_pod() -> None:
        managed.api.uncordon(["web-1"])
        managed.api.add_pod("db-0", "web-1", "StatefulSet/db", **(HOST_PATH if has_data else {}))

    before_deletion(monkeypatch, start_pod, step)
    # The cloud fails the test if it terminates a node with pods.
    managed.scaler(*command.split(), "--yes", exit_code=9 if has_data else 0)
    assert (managed.api.evicted, "web-1" in managed.schedulable()) == ([] if has_data else ["db-0"], has_data)


def test_zones_are_not_left_to_a_rebalancing_that_could_destroy_data(managed: Managed) -> None:
    managed.cloud = RebalancingPools(managed.api)
    managed.cloud.add("web", 4, zones=("a", "b"))
    zone_b = ("remove-node", "web-2", "web-4")
    assert found(managed.scaler(*zone_b, "--plan")) == ["note: zones-uneven"]
    add_database(managed, "web-1")
    assert "loss: zones-uneven" in found(managed.scaler(*zone_b, "--yes", exit_code=4))
    managed.scaler("remove-node", "web-2", "web-3", "--yes")


def test_a_rebalancing_that_cannot_be_suspended_stops_a_removal_only_beside_data(managed: Managed) -> None:
    managed.cloud = RebalancingPools(managed.api, may_suspend=False)
    managed.cloud.add("web", 4, zones=("a", "b"))
    assert found(managed.scaler("remove-node", "web-4", "--yes")) == ["action: rebalancing-not-suspended"]
    add_database(managed, "web-1")
    managed.scaler("remove-node", "web-3", "--yes", exit_code=9)
    assert managed.schedulable() == {"web-1", "web-2", "web-3"}


def test_a_typo_is_refused_and_a_finished_removal_can_be_repeated(managed: Managed) -> None:
    managed.cloud.add("web", 3)
    error = managed.scaler("remove-node", "web-1", "web-22", "--yes", exit_code=4)["error"]
    assert (error["hint"], managed.cloud.writes) == (naming("did you mean web-2"), [])
    managed.scaler("remove-node", "web-2", "--yes")
    assert managed.scaler("remove-node", "web-2", "--yes")["data"]["present"] == ["web-2"]


def test_limits_that_had_to_be_widened_are_not_done(managed: Managed) -> None:
    managed.cloud.add("web", 3, autoscaled=True, min=0, max=5)

    def grow_meanwhile() -> None:
        if managed.cloud.writes[-1][0] == "remove-instances":
            managed.cloud.by_name["web"] = managed.cloud.by_name["web"].model_copy(update={"target": 4})

    managed.cloud.after_write = grow_meanwhile
    envelope = managed.scaler("scale", "--pool", "web", "--max", "2", "--yes", exit_code=2)
    assert found(envelope) == ["unmet: limits-not-set"]


def test_verify_is_not_done_if_no_node_works(managed: Managed) -> None:
    managed.cloud.add("web", 1)
    managed.api.of("Node")["web-1"]["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
    envelope = managed.scaler("scale", "--pool", "web", "--to", "1", "--verify", "--yes", exit_code=2)
    assert "unmet: nothing-tested" in found(envelope)
