"""Only machines that the plan names are terminated, and none runs that was reported as terminated."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Any

import pytest

from tests.messages import naming
from tests.servers.rig import ZONES
from tests.servers.tke import NATIVE

if TYPE_CHECKING:
    from tests.servers.base import FakePool
    from tests.servers.rig import Rig

pytestmark = pytest.mark.cloud

ZONAL = pytest.mark.parametrize("server", sorted(ZONES), indirect=True)
GKE = pytest.mark.parametrize("server", ["gke"], indirect=True)
TKE = pytest.mark.parametrize("server", ["tke"], indirect=True)


def spread(pool: FakePool) -> list[int]:
    """Return how many machines each zone has, the fullest first."""
    return sorted(Counter(machine.zone for machine in pool.alive).values(), reverse=True)


def zonal(rig: Rig, size: int) -> FakePool:
    pool = rig.provider.add_pool("zonal", size, zones=ZONES[rig.provider.kind])
    assert spread(pool) == [size // 3] * 3
    return pool


def in_first_zone(rig: Rig, pool: FakePool) -> list[str]:
    """Return the Nodes of the pool in one of its zones."""
    return [machine.node for machine in pool.machines if machine.zone == ZONES[rig.provider.kind][0]]


@pytest.mark.parametrize("server", ["aks", "eks"], indirect=True)
def test_a_smaller_size_keeps_the_zones_even_if_a_whole_zone_is_unhealthy(rig: Rig) -> None:
    pool = zonal(rig, 6)
    there = {machine.id: machine for machine in pool.machines}
    for name in in_first_zone(rig, pool):
        (machine,) = [each for each in there.values() if each.node == name]
        rig.api.nodes.remove(name)
        provider_id = rig.provider.fleet.provider_id(machine)
        rig.api.nodes.add(name, provider_id, {pool.label: pool.value}, ready=False)
    envelope = rig.run("scale", "--pool", "zonal", "--to", "4", "--yes")
    assert spread(pool) == [2, 1, 1]
    assert there.keys() - {machine.id for machine in pool.machines} == set(rig.terminated())
    (broken,) = in_first_zone(rig, pool)
    assert envelope["data"]["plan"]["warnings"] == [naming(f"scaler replace-node {broken}")]


@ZONAL
def test_warns_if_removing_given_nodes_makes_the_zones_uneven(rig: Rig) -> None:
    pool = zonal(rig, 6)
    first = in_first_zone(rig, pool)
    one = rig.run("remove-node", first[0], "--plan")["data"]["plan"]["warnings"]
    (both,) = rig.run("remove-node", *first, "--plan")["data"]["plan"]["warnings"]
    assert one == []
    assert "uneven" in both
    assert ("may terminate" in both) == (rig.provider.kind == "eks")


@GKE
def test_refuses_a_size_that_would_terminate_nodes_of_the_fullest_zone(rig: Rig) -> None:
    pool = zonal(rig, 12)
    first = in_first_zone(rig, pool)
    others = [machine.node for machine in pool.machines if machine.node not in first]
    per_zone = {zone: [m.node for m in pool.machines if m.zone == zone] for zone in ZONES["gke"][1:]}
    leaving = [node for nodes in per_zone.values() for node in nodes[1:]]
    rig.run("remove-node", *leaving, "--max-unavailable", "6", "--yes")
    assert spread(pool) == [4, 1, 1]
    for command in (("scale", "--pool", "zonal", "--to", "9"), ("scale", "--pool", "zonal", "--to", "+3")):
        envelope = rig.run(*command, "--yes", exit_code=5)
        assert (
            "3 in each zone, and zone europe-west3-a has 4: the cloud would terminate the rest"
            in envelope["error"]["message"]
        )
        assert "ask for 12" in envelope["error"]["hint"]
    assert rig.sizes() == []
    # What the hint names makes room.
    in_the_way = envelope["error"]["hint"].removesuffix(" --cluster prod").split()[-1]
    assert in_the_way in first
    rig.run("remove-node", in_the_way, "--yes")
    rig.run("scale", "--pool", "zonal", "--to", "9", "--yes")
    assert spread(pool) == [3, 3, 3]
    assert set(others) - set(leaving) <= rig.ready(pool)


@GKE
def test_any_node_can_leave_equal_zones_and_shrinking_starts_with_the_fullest(rig: Rig) -> None:
    pool = zonal(rig, 6)
    rig.run("remove-node", pool.machines[0].node, "--yes")
    assert (pool.target, len(rig.ready(pool))) == (5, 5)
    rig.run("scale", "--pool", "zonal", "--to", "3", "--yes")
    assert spread(pool) == [1, 1, 1]
    assert rig.sizes() == []


@TKE
def test_a_native_pool_grows_and_loses_the_machine_of_the_given_node(rig: Rig) -> None:
    pool = rig.provider.add_pool("fast", 2, more={"type": "Native", "native": NATIVE})
    rig.run("scale", "--pool", "fast", "--to", "3", "--yes")
    leaving = pool.machines[0]
    rig.run("remove-node", leaving.node, "--yes")
    assert rig.terminated() == [leaving.id]
    assert (pool.target, len(pool.machines), len(rig.ready(pool))) == (2, 2, 2)


def test_a_node_is_not_reported_as_removed_while_its_machine_may_run(rig: Rig) -> None:
    pool = rig.pools["web"]
    lost, kept = pool.machines[0], pool.machines[1]
    rig.api.nodes.remove(lost.node)
    rig.api.nodes.add("renamed", "other://machine", {pool.label: pool.value})
    for command in (("remove-node", "renamed"), ("scale", "--pool", "web", "--to", "2")):
        envelope = rig.run(*command, "--yes", exit_code=5)
        assert "cannot identify the machine of node renamed" in envelope["error"]["message"]
        assert lost.id in envelope["error"]["message"]
    assert rig.terminated() == []
    rig.api.nodes.remove("renamed")
    # A machine without a Node is removed by its own ID.
    rig.run("remove-node", lost.id, "--yes")
    assert rig.terminated() == [lost.id]
    assert kept.node in rig.ready(pool)


@TKE
@pytest.mark.parametrize("prefixes", [("eks", "kn"), ("kn", "kn"), ("ins", "ins")], ids="-".join)
def test_a_native_node_is_found_whatever_id_its_instance_has(rig: Rig, server: Any, prefixes: tuple[str, str]) -> None:
    server.native_ids = prefixes
    leaving = server.add_pool("fast", 2, more={"type": "Native", "native": NATIVE}).machines[1]
    rig.run("remove-node", leaving.node, "--yes")
    assert rig.terminated() == [leaving.id]
