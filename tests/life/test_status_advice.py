"""Advice that status prints is accepted by the command that it names, and an interrupted run is one problem."""

from __future__ import annotations

import re
from functools import cache
from typing import TYPE_CHECKING, Any

import pytest

from scaler.maintenance.restore.steps.data import StageData
from tests.life.controller import Moment
from tests.life.life import living
from tests.messages import naming
from tests.unit.cli.operator import OPTIONS, command_in

if TYPE_CHECKING:
    from tests.life.life import Life

ONE, THREE, EXTERNAL = "one master", "three masters", "two masters and three etcd hosts"
RUNS = [
    (ONE, "add-master m2 m3"),
    (THREE, "remove-master m3 --allow-even"),
    (THREE, "replace-master m3 m4"),
    (EXTERNAL, "add-master m3"),
    (EXTERNAL, "add-etcd e4 --allow-even"),
    (EXTERNAL, "remove-etcd e3 --allow-even"),
    (ONE, "add-node w4"),
    (ONE, "remove-node w1"),
    (ONE, "replace-node w1 w4"),
    (ONE, "add-loadbalancer lb3"),
    (ONE, "remove-loadbalancer lb1"),
    (THREE, "reboot m1"),
    (ONE, "upgrade --to 1.27.4"),
    (THREE, "certs renew m1 --all"),
    (THREE, "defrag"),
    (ONE, "set-endpoint --address 10.0.0.1:6443"),
    (ONE, "restore --snapshot"),
    (ONE, "apply"),
]
# The tests of a run share its steps among them, however many it has.
PARTS = 8
_COMMAND = re.compile(r"(?<![\w/-])scaler ([^;,()\n]*--cluster[^;,()\n]*)")


def kill(life: Life, line: str, step: int, changes: int = 99) -> int:
    """Kill the command in one of its steps, and let its Lease expire; return the number of its steps."""
    life.wait()
    if line == "apply":
        life.editor.edit("etcd=new", "kube-apiserver=new", "kubelet=new")
    if line.startswith("restore"):
        line += " " + life.run("snapshot").data["snapshot"]
    assert life.kill(line, Moment(step, changes)).code is None
    life.sleep(120)
    (plan,) = life.controller.plans.values()
    return len(plan["steps"])


def advice(life: Life) -> dict[str, str]:
    return {problem["message"]: problem["next"] for problem in life.status().data["problems"]}


def refused_advice(life: Life) -> list[str]:
    """Plan each complete command that status prints; return those that are refused, with the reason."""

    @cache
    def refusal(line: str) -> str:
        result = life.controller.run(f"{line.replace(' --plan', '')} --plan")
        return result.error["message"] if result.code else ""

    refused = []
    for message, steps in advice(life).items():
        for line in _COMMAND.findall(steps):
            has_placeholder = re.search(r"\b[A-Z]{3,}\b", line)
            if "--plan" in OPTIONS[command_in(line)] and not has_placeholder and refusal(line):
                refused.append(f"{message}: scaler {line}: {refusal(line)}")
    return refused


@pytest.mark.sampled(every=48)
@pytest.mark.parametrize("part", range(PARTS))
@pytest.mark.parametrize(("shape", "line"), RUNS)
def test_a_killed_run_is_one_problem_whose_advice_is_accepted(shape: str, line: str, part: int) -> None:
    step, steps = part, part + 1
    while step < steps:
        with living(shape) as life:
            # Every other kill comes in the middle of its step.
            steps = kill(life, line, step, changes=1 if step % 2 else 99)
            # A defragmentation leaves nothing to finish.
            assert list(advice(life)) == [naming("Lease" if line == "defrag" else "is unfinished")]
            assert refused_advice(life) == []
        step += PARTS


def kill_add_master(life: Life) -> None:
    assert life.kill("add-master m2 m3", Moment("balancers_updated", 99)).code is None
    life.sleep(120)


@pytest.mark.long
def test_s11_a_killed_add_master_is_not_to_be_repaired_with_another_one() -> None:
    with living(ONE) as life:
        kill_add_master(life)
        assert refused_advice(life) == []
        assert list(advice(life).values()) == [naming("scaler runs resume")]


@pytest.mark.long
def test_faults_that_the_run_does_not_explain_are_shown() -> None:
    with living(ONE) as life:
        kill_add_master(life)
        life.power_off("w1")
        life.delete_node("w2")
        life.cluster.machines["m1"].units.remove("kube-scheduler.service")
        life.sleep(120)
        problems = list(advice(life))
        for words in (("w1", "not Ready"), ("w2", "no such Node"), ("m1", "kube-scheduler.service")):
            assert naming(*words) in problems
        assert refused_advice(life) == []


@pytest.mark.long
@pytest.mark.parametrize("step", ["traffic_stopped", "kubelet_stopped"])
def test_a_host_of_the_run_that_is_down_is_shown(step: str) -> None:
    with living(ONE) as life:
        life.kill("remove-node w1", Moment(step, 99))
        life.power_off("w1")
        life.sleep(120)
        assert naming("scaler remove-node w1 --dead") in advice(life).values()


@pytest.mark.long
def test_a_master_that_is_down_has_the_command_that_removes_it() -> None:
    with living(THREE) as life:
        life.power_off("m2")
        life.sleep(120)
        assert naming("scaler remove-master m2 --allow-even --dead") in advice(life).values()
        assert refused_advice(life) == []


@pytest.mark.long
def test_the_advice_names_the_hosts_that_a_rollback_undoes() -> None:
    with living(ONE) as life:
        steps = [each["step"] for each in life.controller.run("add-master m2 m3 --plan").data["plan"]["steps"]]
        assert life.kill("add-master m2 m3", Moment(steps.index("member_promoted") + 1, 0)).code is None
        life.sleep(120)
        assert list(advice(life).values()) == [naming("scaler runs rollback", "undoes only m3")]


@pytest.mark.long
def test_another_machine_sees_the_run_and_how_to_release_its_lease() -> None:
    with living(ONE) as life:
        kill_add_master(life)
        life.change_controller()
        assert list(advice(life).values()) == [naming("scaler unlock --i-checked", "scaler runs resume")]
        assert life.run("unlock --i-checked").code == 0
        assert len(advice(life)) == 1
        assert refused_advice(life) == []


def cause(life: Life, faults: str) -> None:
    """Cause ``faults`` like "deleted m2, off m1", and wait until the Nodes show them."""
    balancer = life.cluster.balancers["lb1"]
    causes: dict[str, Any] = {
        "off": life.power_off,
        "deleted": life.delete_node,
        "unlisted": balancer.servers.pop,
        "disabled": balancer.drained.add,
    }
    for fault in faults.split(", "):
        kind, name = fault.split()
        causes[kind](name)
    life.sleep(120)


@pytest.mark.sampled(every=12)
@pytest.mark.parametrize("shape", [THREE, EXTERNAL])
@pytest.mark.parametrize(
    "faults",
    [
        "off w1",
        "off m2",
        "off lb1",
        "deleted w1",
        "deleted m2",
        "unlisted m2",
        "unlisted m2, off m1",
        "deleted m2, off m1",
        "disabled m2",
        "disabled m2, off m1",
    ],
)
def test_the_advice_for_a_fault_is_accepted(shape: str, faults: str) -> None:
    with living(shape) as life:
        cause(life, faults)
        assert advice(life)
        assert refused_advice(life) == []


def test_the_deleted_node_of_a_master_is_one_problem() -> None:
    with living(THREE) as life:
        cause(life, "deleted m2")
        assert [message for message in advice(life) if "m2" in message] == [naming("no such Node")]


@pytest.mark.long
@pytest.mark.parametrize(
    ("shape", "lost", "removal"),
    [
        (THREE, "m1", "remove-master m1 --allow-even"),
        (EXTERNAL, "m1", "remove-master m1"),
        (EXTERNAL, "e1", "remove-etcd e1 --allow-even"),
    ],
)
def test_a_missing_node_and_a_lost_host_do_not_block_each_other(shape: str, lost: str, removal: str) -> None:
    with living(shape) as life:
        cause(life, f"deleted m2, off {lost}")
        removed = life.run(f"{removal} --dead")
        assert (removed.code, removed.later["m2"]) == (0, naming("scaler add-master m2"))
        life.recover(removed)


@pytest.mark.long
@pytest.mark.parametrize("fault", ["unlisted m2", "disabled m2"])
@pytest.mark.parametrize("returns", [True, False])
def test_workers_that_have_lost_the_endpoint_are_no_problems_of_their_own(fault: str, *, returns: bool) -> None:
    with living(EXTERNAL) as life:
        balancer = life.cluster.balancers["lb1"]
        servers = dict(balancer.servers)
        cause(life, f"{fault}, off m1")
        assert [message for message in advice(life) if "w1" in message] == [naming("the API does not answer")]
        assert naming("m2", "backend of lb1", "by hand") in advice(life).values()
        if not returns:
            balancer.servers.update(servers)
            balancer.drained.clear()
            life.sleep(120)
            assert naming("scaler remove-master m1 --dead") in advice(life).values()
            assert life.run("remove-master m1 --dead").code == 0
        life.recover()


@pytest.mark.long
def test_a_restore_that_is_aborted_before_the_swap_advises_its_own_command(monkeypatch: pytest.MonkeyPatch) -> None:
    def abort(*_: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(StageData, "apply", abort)
    with living(ONE) as life:
        aborted = life.run(f"restore --snapshot {life.run('snapshot').data['snapshot']}")
        assert aborted.error["hint"] == naming("scaler restore --snapshot")
        assert "runs resume" not in aborted.error["hint"]
        assert refused_advice(life) == []


@pytest.mark.long
@pytest.mark.parametrize("way", [0, 1], ids=["restore", "abandon"])
def test_both_ways_out_of_a_restore_that_has_replaced_no_data_end_it(way: int) -> None:
    with living(ONE) as life:
        kill(life, "restore --snapshot", step=1)
        (steps,) = advice(life).values()
        _show, *ways = _COMMAND.findall(steps)
        assert ways == [naming("restore --snapshot"), naming("runs abandon")]
        assert life.run(ways[way]).code == 0
        assert life.status().code == 0


@pytest.mark.sampled(every=12)
@pytest.mark.parametrize(
    ("shape", "line", "step"),
    [
        (ONE, "add-master m2 m3", "member_promoted"),
        (ONE, "add-master m2 m3", "balancers_updated"),
        (EXTERNAL, "add-master m3", "balancers_updated"),
        (THREE, "remove-master m3 --allow-even", "balancers_without"),
        (THREE, "remove-master m3 --allow-even", "member_removed"),
        (ONE, "add-node w4", "kubelet_joined"),
        (ONE, "remove-node w1", "nodes_deleted"),
    ],
)
def test_the_advice_after_an_abandoned_run_is_accepted(shape: str, line: str, step: str) -> None:
    with living(shape) as life:
        assert life.kill(line, Moment(step, 99)).code is None
        life.give_up()
        assert refused_advice(life) == []
