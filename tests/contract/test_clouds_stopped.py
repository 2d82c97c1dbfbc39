"""Pools of TKE and ACK with a machine that has stopped, or that could not be created."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

import pytest

from tests.contract.pool_kinds import KINDS, TKE, add_pool, limits_of, wait_at_most

if TYPE_CHECKING:
    from tests.servers.base import FakePool, Machine
    from tests.servers.rig import Rig

pytestmark = pytest.mark.cloud

SCALE = ("scale", "--pool", "app", "--yes")


def stop(rig: Rig, pool: FakePool, state: str = "") -> Machine:
    """Shut the pool's first machine down; the cloud lists it with ``state``."""
    server: Any = rig.provider
    machine = pool.machines[0]
    server.broken[machine.id] = state or {"tke": "failed", "ack": "stopped"}[server.kind]
    rig.api.nodes.remove(machine.node)
    rig.api.nodes.add(machine.node, server.fleet.provider_id(machine), server.fleet.labels(pool, machine), ready=False)
    return machine


@pytest.mark.parametrize(
    ("server", "kind", "state"),
    [
        ("ack", "standard", "stopped"),
        ("ack", "standard", "stopping"),
        ("tke", "regular", "failed"),
        ("tke", "regular", "initializing"),
        ("tke", "native", "stopped_with_charging"),
    ],
    indirect=["server"],
)
def test_a_pool_grows_beside_a_stopped_node_and_warns(rig: Rig, kind: str, state: str) -> None:
    stopped = stop(rig, add_pool(rig, kind), state)
    data = rig.run(*SCALE, "--to", "5")["data"]
    assert len(data["added"]) == 2
    assert data["later"].keys() == {stopped.node}


@KINDS
def test_a_min_is_reached_beside_an_old_machine_that_never_finishes_its_restart(rig: Rig, kind: str) -> None:
    stop(rig, add_pool(rig, kind, autoscaled=True), "starting" if kind == "standard" else "initializing")
    assert len(rig.run(*SCALE, "--min", "4")["data"]["added"]) == 1


@KINDS
@pytest.mark.parametrize(
    ("command", "autoscaled", "size", "stays"),
    [
        ("scale --pool app --at-least 3", False, 3, True),
        ("scale --pool app --to 3", False, 3, True),
        ("scale --pool app --to 2", False, 2, False),
        ("scale --pool app --min 3", True, 3, True),
        ("scale --pool app --min 5 --max 8", True, 5, True),
        ("scale --pool app --max 2", True, 2, False),
        ("remove-node {stopped}", False, 2, False),
        ("remove-node {healthy}", False, 2, True),
        ("replace-node {stopped}", True, 3, False),
        ("replace-node {healthy}", True, 3, True),
    ],
)
def test_a_stopped_node_blocks_no_command(
    rig: Rig, kind: str, command: str, size: int, *, autoscaled: bool, stays: bool
) -> None:
    pool = add_pool(rig, kind, autoscaled=autoscaled)
    stopped = stop(rig, pool)
    rig.run(*command.format(stopped=stopped.node, healthy=pool.machines[1].node).split(), "--yes")
    assert (pool.target, len(pool.machines)) == (size, size)
    assert (pool.autoscaled, stopped in pool.machines) == (autoscaled, stays)


@pytest.mark.parametrize(("server", "kind"), [("ack", "standard"), ("tke", "native")], indirect=["server"])
def test_a_pool_with_a_stopped_node_is_replaced(rig: Rig, kind: str) -> None:
    stop(rig, add_pool(rig, kind, autoscaled=True))
    rig.run("pool", "replace", "app", "new", "--yes")
    _, new = rig.provider.fleet.pools.values()
    assert (new.name, limits_of(new), len(rig.ready(new))) == ("new", (True, 2, 4, 3), 3)


@KINDS
def test_a_growth_is_resumed_beside_a_stopped_node(rig: Rig, kind: str) -> None:
    stop(rig, add_pool(rig, kind))
    rig.provider.fleet.seconds = 3600
    wait_at_most(rig, 1)
    rig.run(*SCALE, "--to", "5", exit_code=21)
    wait_at_most(rig, 20)
    assert (len(rig.resume()["data"]["added"]), rig.sizes()) == (2, [5])


@KINDS
def test_a_rollback_leaves_room_for_a_stopped_node(rig: Rig, kind: str) -> None:
    pool = add_pool(rig, kind)
    stop(rig, pool)
    rig.provider.faults.sold_out = 1
    rig.run(*SCALE, "--to", "6", "--rollback", exit_code=2)
    assert (pool.target, len(pool.alive)) == (5, 5)


@TKE
def test_a_failed_replacement_says_how_to_turn_the_autoscaler_on_again(rig: Rig) -> None:
    pool = add_pool(rig, "regular", autoscaled=True)
    rig.provider.faults.sold_out = 1
    error = rig.run("replace-node", stop(rig, pool).node, "--yes", exit_code=17)["error"]
    command = "pool autoscale app --min 2 --max 4"
    assert command in error["message"]
    (run,) = re.findall(r"runs resume ([\w-]+)", error["hint"])
    assert command in str(rig.run("runs", "abandon", run, "--yes")["data"])
    rig.run(*command.split(), "--yes")
    assert pool.autoscaled


@KINDS
@pytest.mark.parametrize("replaces", [True, False])
def test_a_repeated_size_replaces_a_failed_machine_or_names_it(
    rig: Rig, server: Any, kind: str, *, replaces: bool
) -> None:
    pool = add_pool(rig, kind)
    server.fleet.replaces_failed, server.faults.sold_out = replaces, 1
    rig.run(*SCALE, "--to", "5", exit_code=2)
    (failed,) = [each for each in pool.machines if each.state == "failed"]
    if not replaces:
        assert f"scaler remove-node {failed.id}" in rig.run(*SCALE, "--to", "5", exit_code=17)["error"]["hint"]
        rig.run("remove-node", failed.id, "--yes")
    rig.run(*SCALE, "--to", "5")
    assert len(rig.ready(pool)) == 5


@TKE
@pytest.mark.parametrize(("attempts", "seconds"), [(5, 60), (1, 1)], ids=["gave up", "still tries"])
def test_reports_a_shortage_that_only_the_scaling_group_knows(
    rig: Rig, server: Any, attempts: int, seconds: int
) -> None:
    pool = add_pool(rig, "regular")
    server.lists_failed, server.failed_activities, server.faults.sold_out = False, attempts, 2
    wait_at_most(rig, seconds)
    assert "sold out" in rig.run(*SCALE, "--to", "5", exit_code=17)["error"]["message"]
    wait_at_most(rig, 10)
    rig.run(*SCALE, "--to", "5")
    assert len(rig.ready(pool)) == 5
