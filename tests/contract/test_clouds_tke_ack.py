"""The command line on pools that only TKE and ACK have: without a size, with attached or with prepaid machines."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, cast

import pytest

from tests.messages import naming
from tests.servers.tke import NATIVE

if TYPE_CHECKING:
    from tests.servers.ack import AckServer
    from tests.servers.base import FakePool
    from tests.servers.rig import Rig
    from tests.servers.tke import TkeServer

pytestmark = pytest.mark.cloud

TKE = pytest.mark.parametrize("server", ["tke"], indirect=True)
ACK = pytest.mark.parametrize("server", ["ack"], indirect=True)
BOTH = pytest.mark.parametrize("server", ["ack", "tke"], indirect=True)


def tke(rig: Rig) -> TkeServer:
    return cast("TkeServer", rig.provider)


def either(rig: Rig) -> TkeServer | AckServer:
    return cast("TkeServer | AckServer", rig.provider)


def add_fast(rig: Rig, size: int, **more: Any) -> FakePool:
    """Add the pool ``fast``; on TKE it is a native one."""
    native = {"more": {"type": "Native", "native": NATIVE}} if rig.provider.kind == "tke" else {}
    return rig.provider.add_pool("fast", size, **native, **more)


def add_autoscaled(rig: Rig) -> FakePool:
    return add_fast(rig, 3, autoscaled=True, min=1, max=8)


def writes(rig: Rig) -> list[str]:
    return [request.action for request in rig.provider.requests() if either(rig).writes(request)]


def ids(pool: FakePool) -> set[str]:
    return {machine.id for machine in pool.machines}


@TKE
def test_a_native_pool_has_no_limits_without_its_autoscaler(rig: Rig) -> None:
    pool = add_fast(rig, 2)
    rig.run("scale", "--pool", "fast", "--to", "3", "--yes")
    assert len(rig.ready(pool)) == 3
    shown = rig.run("pool", "show", "fast")["data"]
    assert (shown["min"], shown["max"]) == (None, None)


@TKE
def test_native_nodes_belong_to_their_pool(rig: Rig) -> None:
    add_fast(rig, 2)
    data = rig.run("status")["data"]
    assert ({pool["name"]: pool["ready"] for pool in data["pools"]}, data["foreign_nodes"]) == (
        {"web": 3, "fast": 2},
        [],
    )


@TKE
def test_deleting_a_pool_drains_the_nodes_of_its_machines_whatever_their_labels(rig: Rig) -> None:
    tke(rig).native_ids = ("ins", "ins")
    pool = add_fast(rig, 2)
    unlabelled = pool.machines[0]
    rig.api.nodes.remove(unlabelled.node)
    rig.api.nodes.add(unlabelled.node, rig.provider.fleet.provider_id(unlabelled), {})
    steps = rig.run("pool", "delete", "fast", "--plan")["data"]["plan"]["steps"]
    drained = [host for step in steps if step["step"] == "nodes_drained" for host in step["hosts"]]
    assert sorted(drained) == [machine.node for machine in pool.machines]


@TKE
def test_an_attached_machine_is_not_counted_when_a_pool_grows(rig: Rig) -> None:
    pool = rig.pools["web"]
    tke(rig).fleet.attach(pool)
    rig.wait_seconds = 10
    rig.write_inventory()
    envelope = rig.run("scale", "--pool", "web", "--to", "4", "--yes")
    assert (len(envelope["data"]["added"]), len(rig.ready(pool)), rig.sizes()) == (1, 5, [4])
    assert rig.run("scale", "--pool", "web", "--to", "4", "--yes")["data"]["changed"] is False
    assert rig.run("status")["data"]["problems"] == []


@TKE
@pytest.mark.parametrize("lowers", [True, False])
def test_an_attached_machine_leaves_only_by_name_and_does_not_lower_the_size(rig: Rig, *, lowers: bool) -> None:
    pool, tke(rig).lowers = rig.pools["web"], lowers
    attached = tke(rig).fleet.attach(pool)
    rig.run("scale", "--pool", "web", "--to", "1", "--yes")
    assert (pool.target, len(pool.machines), attached.id in ids(pool)) == (1, 2, True)
    envelope = rig.run("remove-node", attached.node, "--yes")
    assert envelope["data"]["plan"]["wants"]["sizes"] == {pool.id: 1}
    assert (pool.target, len(pool.machines), attached.id in ids(pool)) == (1, 1, False)


@TKE
def test_an_attached_machine_leaves_an_autoscaled_pool_without_an_option(rig: Rig) -> None:
    pool = rig.provider.add_pool("fast", 2, autoscaled=True, min=1, max=8)
    attached = tke(rig).fleet.attach(pool)
    rig.run("remove-node", attached.node, pool.machines[0].node, "--yes", exit_code=5)
    rig.run("remove-node", attached.node, "--yes")
    assert (pool.autoscaled, pool.target, attached.id in ids(pool)) == (True, 2, False)


@TKE
def test_refuses_to_lower_a_target_that_seems_to_count_attached_machines(rig: Rig) -> None:
    pool = rig.pools["web"]
    tke(rig).fleet.attach(pool)
    pool.target = 4
    rig.run("scale", "--pool", "web", "--to", "3", "--yes", exit_code=5)
    assert writes(rig) == []


@BOTH
def test_keep_is_refused_for_a_smaller_size_and_allowed_for_a_removal(rig: Rig) -> None:
    pool = add_autoscaled(rig)
    rig.run("scale", "--pool", "fast", "--to", "2", "--provider-picks", "--autoscaler", "keep", "--yes", exit_code=20)
    assert writes(rig) == []
    rig.run("scale", "--pool", "fast", "--to", "2", "--autoscaler", "keep", "--yes")
    assert (pool.autoscaled, pool.min, pool.max, len(pool.machines)) == (True, 1, 8, 2)
    assert set(writes(rig)) <= set(rig.provider.removals)


@BOTH
@pytest.mark.parametrize("size", [("10",), ("2", "--provider-picks")], ids=["larger", "smaller"])
def test_pin_resizes_a_pool_by_its_limits_alone(rig: Rig, size: tuple[str, ...]) -> None:
    pool, wanted = add_autoscaled(rig), int(size[0])
    if rig.provider.kind == "ack":
        cast("AckServer", rig.provider).stale_size = 3
    rig.run("scale", "--pool", "fast", "--to", *size, "--autoscaler", "pin", "--yes")
    assert (pool.autoscaled, pool.min, pool.max, len(rig.ready(pool))) == (True, wanted, wanted, wanted)
    assert len(writes(rig)) == 1


@BOTH
def test_a_rollback_pins_the_machines_that_started(rig: Rig) -> None:
    pool = add_autoscaled(rig)
    rig.provider.faults.sold_out = 2
    envelope = rig.run("scale", "--pool", "fast", "--to", "6", "--autoscaler", "pin", "--rollback", "-y", exit_code=2)
    assert "sold out" in envelope["error"]["message"]
    assert (pool.min, pool.max, len(rig.ready(pool))) == (4, 4, 4)


@TKE
def test_a_pool_that_does_not_follow_its_limits_is_resized_as_the_hint_says(rig: Rig) -> None:
    pool, tke(rig).follows_limits, rig.wait_seconds = add_autoscaled(rig), False, 1
    tke(rig).size_with_limits = "ignored"
    rig.write_inventory()
    error = rig.run("scale", "--pool", "fast", "--to", "5", "--autoscaler", "pin", "--yes", exit_code=21)["error"]
    assert rig.sizes() == []
    rig.wait_seconds = 60
    rig.write_inventory()
    rig.run(*error["hint"].rpartition(": scaler ")[2].split(), "--yes")
    assert (pool.autoscaled, len(rig.ready(pool))) == (False, 5)


@BOTH
def test_a_copy_of_an_autoscaled_pool_starts_with_its_size_and_ends_with_the_same_limits(rig: Rig) -> None:
    original = add_autoscaled(rig)
    rig.wait_seconds = 10
    rig.write_inventory()
    rig.run("pool", "create", "copy", "--like", "fast", "--size", "2", "--yes")
    (copy,) = [pool for pool in rig.provider.fleet.pools.values() if pool.name == "copy"]
    assert (copy.autoscaled, copy.min, copy.max, len(rig.ready(copy))) == (True, 1, 8, 2)
    assert (original.min, original.max, original.target) == (1, 8, 3)


@ACK
def test_disabling_the_autoscaler_keeps_the_nodes_whatever_size_the_pool_had_before(rig: Rig) -> None:
    pool = add_autoscaled(rig)
    cast("AckServer", rig.provider).stale_size, before = 1, ids(pool)
    rig.run("pool", "autoscale", "fast", "--off", "--yes")
    assert (pool.autoscaled, pool.target, ids(pool)) == (False, 3, before)


@BOTH
def test_plan_and_result_warn_that_a_prepaid_machine_is_not_terminated(rig: Rig) -> None:
    pool = add_fast(rig, 3)
    prepaid, other = pool.machines[:2]
    either(rig).prepaid.add(prepaid.id)
    data = rig.run("remove-node", prepaid.node, other.node, "--max-unavailable", "2", "--yes")["data"]
    assert [prepaid.id in each for each in data["plan"]["warnings"] if "prepaid" in each] == [True]
    assert data["later"] == {prepaid.id: naming("prepaid", "subscription")}
    assert (either(rig).retained, pool.target, len(pool.machines)) == ([prepaid.id], 1, 1)


@TKE
@pytest.mark.parametrize("command", ["remove-node {node}", "replace-node {node}", "scale --pool web --to 0"])
def test_the_plan_refuses_to_terminate_a_prepaid_machine_of_a_regular_pool(rig: Rig, command: str) -> None:
    prepaid = rig.pools["web"].machines[0]
    tke(rig).prepaid.add(prepaid.id)
    error = rig.run(*command.format(node=prepaid.node).split(), "--plan", exit_code=5)["error"]
    assert error["message"] == naming(prepaid.node, "prepaid")
    rig.run(*error["hint"].rpartition(": scaler ")[2].split(), "--yes")
    assert tke(rig).retained == [prepaid.id]


@TKE
def test_a_machine_is_terminated_without_the_permission_to_read_its_charge_type(rig: Rig) -> None:
    machine = rig.pools["web"].machines[0]
    tke(rig).denied.add("DescribeExistedInstances")
    rig.run("remove-node", machine.node, "--yes")
    assert rig.terminated() == [machine.id]


@ACK
@pytest.mark.parametrize("autoscaled", [True, False])
@pytest.mark.parametrize("command", ["replace-node {node}", "pool replace fast new"])
def test_a_replacement_keeps_the_type_of_the_autoscaler(rig: Rig, command: str, *, autoscaled: bool) -> None:
    pool = add_fast(rig, 1, autoscaled=autoscaled, min=1, max=8)
    pool.more["auto_scaling"]["type"] = "gpu"
    rig.run(*command.format(node=pool.machines[0].node).split(), "--yes")
    (stays,) = [each for each in rig.provider.fleet.pools.values() if each.name != "web"]
    assert (stays.autoscaled, stays.more["auto_scaling"]["type"]) == (autoscaled, "gpu")


@ACK
def test_deleting_a_pool_warns_about_its_prepaid_machines(rig: Rig) -> None:
    prepaid = add_fast(rig, 2).machines[0]
    either(rig).prepaid.add(prepaid.id)
    data = rig.run("pool", "delete", "fast", "--yes")["data"]
    assert [prepaid.id in each for each in data["plan"]["warnings"] if "prepaid" in each] == [True]
    assert data["later"] == {prepaid.id: naming("prepaid", "subscription")}


@TKE
@pytest.mark.parametrize(("existing", "new"), [(5, 4), (1, 1)])
def test_refuses_fewer_than_3_and_more_than_7_masters(rig: Rig, existing: int, new: int) -> None:
    tke(rig).cluster_type = "INDEPENDENT_CLUSTER"
    for number in range(existing):
        tke(rig).add_master(f"ins-00000a0{number}")
    rig.run("add-master", *(f"ins-00000b0{number}" for number in range(new)), "--allow-even", "--yes", exit_code=5)
    assert writes(rig) == []
