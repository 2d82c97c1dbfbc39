"""No machine is terminated while it is in doubt whether its pool created it, or whether the cloud would keep it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any
from unittest.mock import patch

import pytest

from tests.contract.existing_servers import ACK, TKE, add_in_console, cloud
from tests.servers.tke import NATIVE

if TYPE_CHECKING:
    from tests.servers.rig import Rig

pytestmark = pytest.mark.cloud

ORIGINS = "DescribeScalingInstances"
WAYS_OUT = (
    "remove-node {}",
    "scale --pool web --at-most 0",
    "scale --pool web --to 1 --provider-picks",
    "replace-node {}",
    "pool replace web web2",
    "pool delete web",
)
JOBS = "jobs: {night: {schedule: daily, action: {do: scale, pool: web, at_most: 1}}}"


def break_lookup(rig: Rig, fault: str) -> None:
    if fault == "denied":
        cloud(rig).denied.add(ORIGINS)
    elif fault == "no address":
        del rig.environment["SCALER_ENDPOINT_ESS"]
    else:
        rig.provider.faults.set(fault, 1000, ORIGINS)


def losses(envelope: dict[str, Any]) -> set[tuple[str, str]]:
    return {(each["cause"], each["subject"]) for each in envelope["findings"] if each["kind"] == "loss"}


def assert_unchanged(rig: Rig, size: int) -> None:
    assert (list(rig.provider.fleet.pools), rig.api.nodes.cordoned()) == (
        [each.id for each in rig.pools.values()],
        set(),
    )
    assert len(rig.pools["web"].alive) == rig.pools["web"].target == size


@ACK
@pytest.mark.parametrize("fault", ["denied", "no address", "broken", "throttle"])
def test_every_way_out_is_refused_while_origins_cannot_be_read(rig: Rig, fault: str) -> None:
    rig.pools["db"] = rig.provider.add_pool("db", 1)
    name = add_in_console(rig)
    break_lookup(rig, fault)
    for command in WAYS_OUT:
        envelope = rig.run(*command.format(f"node-{name}").split(), "--yes", exit_code=4)
        assert ("origin-unknown", name) in losses(envelope), command
    assert_unchanged(rig, 4)


@ACK
@pytest.mark.parametrize("fault", ["denied", "no address", "broken"])
def test_the_checks_fail_while_origins_cannot_be_read(rig: Rig, fault: str) -> None:
    (rig.home / "inventories/prod/jobs.yaml").write_text(JOBS)
    break_lookup(rig, fault)
    commands = rig.run("pool", "check", exit_code=4)["data"]["commands"]
    lacking = {each["command"] for each in commands if each["missing"]}
    assert {"scale down, remove-node", "replace-node", "pool delete", "pool replace"} <= lacking
    assert "scale up" not in lacking
    assert ORIGINS in rig.run("job", "check", exit_code=4)["error"]["message"]


@ACK
def test_the_operator_can_decide_in_place_of_the_lookup(rig: Rig) -> None:
    name, created = add_in_console(rig), rig.pools["web"].machines[0]
    break_lookup(rig, "denied")
    rig.run("remove-node", f"node-{name}", "--keep-instances", "--yes")
    rig.run("remove-node", created.node, "--terminate-instances", "--yes")
    assert (rig.terminated(), cloud(rig).retained) == ([name, created.id], [name])


@ACK
def test_a_resumed_removal_and_a_rollback_need_the_origins_too(rig: Rig) -> None:
    rig.provider.faults.set("quota")
    replacement = rig.run("replace-node", rig.pools["web"].machines[0].node, "--yes", exit_code=16)["data"]["run"]
    name = add_in_console(rig)
    break_lookup(rig, "denied")
    assert ("origin-unknown", name) in losses(rig.run("runs", "rollback", replacement, "--yes", exit_code=9))
    assert_unchanged(rig, 4)

    cloud(rig).denied.clear()
    rig.provider.faults.set("cut_before")
    removal = rig.run("remove-node", f"node-{name}", "--yes", exit_code=19)["data"]["run"]
    break_lookup(rig, "denied")
    rig.run("runs", "resume", removal, "--yes", exit_code=4)
    assert len(rig.pools["web"].alive) == 4


@ACK
@pytest.mark.parametrize("listed", [[], [{"CreationType": "Attached", "Entrusted": True}], [{}]])
def test_a_machine_is_kept_unless_auto_scaling_reports_it_as_its_own(rig: Rig, listed: list[dict[str, Any]]) -> None:
    machine = rig.pools["web"].machines[0]
    response = {"ScalingInstances": {"ScalingInstance": [{"InstanceId": machine.id, **each} for each in listed]}}
    with patch.object(rig.provider, f"_{ORIGINS}", return_value=response):
        rig.run("remove-node", machine.node, "--yes")
    assert cloud(rig).retained == [machine.id]


@TKE
def test_a_native_machine_is_not_promised_to_be_kept(rig: Rig) -> None:
    machine = rig.provider.add_pool("fast", 2, more={"type": "Native", "native": NATIVE}).machines[0]
    envelope = rig.run("remove-node", machine.node, "--keep-instances", "--yes", exit_code=4)
    assert losses(envelope) == {("server-not-kept", machine.id)}
    assert (rig.terminated(), rig.api.nodes.cordoned()) == ([], set())


@pytest.mark.parametrize("server", ["eks"], indirect=True)
def test_an_instance_that_was_attached_to_a_nodegroup_is_terminated_only_on_request(rig: Rig) -> None:
    rig.pools["db"] = rig.provider.add_pool("db", 1)
    machine = rig.pools["web"].machines[0]
    launched_from = property(lambda state: None if state.instance_id == machine.id else "nodes")
    with patch("moto.autoscaling.models.InstanceState.launch_configuration_name", launched_from):
        for command in WAYS_OUT:
            envelope = rig.run(*command.format(machine.node).split(), "--yes", exit_code=4)
            assert losses(envelope) == {("server-not-kept", machine.id)}, command
        assert_unchanged(rig, 3)
        rig.run("remove-node", machine.node, "--terminate-instances", "--yes")
    assert rig.terminated() == [machine.id]
