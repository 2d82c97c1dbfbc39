"""``pool replace``, ``replace-node`` and ``pool check`` on every cloud; tests/unit/cloud has all the other cases."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from tests.servers.rig import ZONES
from tests.servers.tke import NATIVE

if TYPE_CHECKING:
    from tests.servers.base import FakePool
    from tests.servers.rig import Rig

pytestmark = pytest.mark.cloud

MACHINES = {
    "ack": "ecs.g7.2xlarge",
    "aks": "Standard_D8s_v5",
    "eks": "m6i.large",
    "gke": "n2-standard-8",
    "tke": "S5.2XLARGE16",
}


@pytest.fixture
def old(rig: Rig) -> FakePool:
    """A pool that can be copied, at its max; its autoscaler is on if the cloud has one."""
    native = {"more": {"type": "Native", "native": dict(NATIVE)}} if rig.provider.kind == "tke" else {}
    return rig.provider.add_pool("old", 2, min=2, max=2, autoscaled=True, **native)


def pools(rig: Rig) -> dict[str, dict[str, Any]]:
    return {pool["name"]: pool for pool in rig.run("pool", "list")["data"]["pools"]}


def sizes(pool: dict[str, Any]) -> list[Any]:
    return [pool[key] for key in ("target", "actual", "min", "max", "autoscaled", "zones")]


def test_a_pool_is_replaced_by_one_of_another_machine_type(rig: Rig, old: FakePool) -> None:
    before, nodes, machine = pools(rig)["old"], rig.ready(old), MACHINES[rig.provider.kind]
    data = rig.run("pool", "replace", "old", "new", "--machine", machine, "--yes")["data"]
    after = pools(rig)
    assert (set(after), sizes(after["new"]), after["new"]["machine"]) == ({"web", "new"}, sizes(before), machine)
    assert set(data["removed"]) == nodes
    assert set(data["added"]) == rig.api.nodes.names() - rig.ready(rig.pools["web"])


def test_a_replacement_without_capacity_is_rolled_back(rig: Rig, old: FakePool) -> None:
    before, nodes = pools(rig)["old"], rig.ready(old)
    rig.provider.faults.sold_out = 1
    run = rig.run("pool", "replace", "old", "new", "--yes", exit_code=17)["data"]["run"]
    rig.run("runs", "rollback", run, "--yes")
    after = pools(rig)
    assert (set(after), sizes(after["old"]), rig.ready(old)) == ({"web", "old"}, sizes(before), nodes)


def test_a_node_is_replaced_in_a_pool_at_its_max(rig: Rig, old: FakePool) -> None:
    before, (leaves, stays) = pools(rig)["old"], sorted(rig.ready(old))
    data = rig.run("replace-node", leaves, "--yes")["data"]
    assert (data["removed"], rig.ready(old)) == ([leaves], {stays, *data["added"]})
    assert sizes(pools(rig)["old"]) == sizes(before)


@pytest.mark.parametrize("server", ["eks", "gke"], indirect=True)
def test_each_zone_keeps_its_node(rig: Rig) -> None:
    zones = ZONES[rig.provider.kind]
    zonal = rig.provider.add_pool("zonal", len(zones), zones=zones)
    rig.run("replace-node", zonal.machines[1].node, "--yes")
    assert sorted(machine.zone for machine in zonal.alive) == sorted(zones)
    data = rig.run("pool", "replace", "zonal", "new", "--yes")["data"]
    steps = {step["step"] for step in data["plan"]["steps"]}
    assert ("pool_rebalancing_suspended" in steps, data["warnings"]) == (rig.provider.kind == "eks", [])
    assert sorted(each["zone"] for each in rig.run("pool", "show", "new")["data"]["instances"]) == sorted(zones)


def test_the_check_only_reads(rig: Rig) -> None:
    server: Any = rig.provider
    checks = rig.run("pool", "check")["data"]["checks"]
    assert {each["group"] for each in checks} == {"credentials", "permission", "kubeconfig", "rbac", "pool"}
    assert server.requests()
    assert [request.action for request in server.requests() if server.writes(request)] == []
