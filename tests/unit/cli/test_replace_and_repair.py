"""scaler replace-node and scaler repair, on a self-managed cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.maintenance.reboot.repair import SKIP_ANNOTATION, limit
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli, run_json
from tests.unit.cli.pools import break_nodes, change, fleet, hang, set_versions, workers
from tests.unit.engine.faults import KilledError

if TYPE_CHECKING:
    from tests.fakes.reboots import FakeReboots


__all__ = ["fleet"]


def test_a_host_of_the_same_pool_and_domain_joins_first_and_gets_labels_and_taints(fleet: FakeReboots) -> None:
    taint = {"key": "team", "value": "a", "effect": "NoSchedule"}
    fleet.kube.label(["w1"], {"team": "a", "node.kubernetes.io/instance-type": "old"})
    fleet.kube.of("Node")["w1"]["spec"]["taints"] = [taint]
    code, data = change("replace-node", "w1")
    assert (code, data["added"], data["removed"], workers(fleet)) == (0, ["w6"], ["w1"], {"w2", "w3", "w6"}), data
    steps = [step["step"] for step in data["plan"]["steps"]]
    assert steps.index("nodes_opened") < steps.index("nodes_cordoned")
    new = fleet.kube.of("Node")["w6"]
    labels = new["metadata"]["labels"]
    assert (labels["team"], "node.kubernetes.io/instance-type" in labels, new["spec"]["taints"]) == (
        "a",
        False,
        [taint],
    )
    assert "w1" in fleet.plane.groups()["standby"]


def test_a_host_that_fails_preflight_is_passed_over(fleet: FakeReboots) -> None:
    fleet.off.add("w6")
    code, data = change("replace-node", "w1")
    assert (code, data["added"], naming("w6") in data["plan"]["warnings"]) == (0, ["w7"], True)


def test_without_a_like_host_the_new_one_must_be_named(fleet: FakeReboots) -> None:
    code, data = change("replace-node", "w3")
    assert (code, data["message"], data["hint"]) == (4, naming("web", "c", "w3"), naming("replace-node w3"))
    assert (change("replace-node", "w3", "w4")[0], workers(fleet)) == (0, {"w1", "w2", "w4"})


def test_a_named_host_that_fails_leaves_the_old_node_alone_and_is_the_last_choice(fleet: FakeReboots) -> None:
    fleet.kube.pod_starts = lambda node: node != "w6"
    code, data = change("replace-node", "w1", "w6")
    assert (code, list(data["failed"]), fleet.cordoned(), workers(fleet)) == (9, ["w6"], set(), {"w1", "w2", "w3"})
    assert change("replace-node", "w1")[1]["added"] == ["w7"]


@pytest.mark.parametrize("then", [("replace-node", "w1"), ("replace-node", "w1", "w6")], ids=" ".join)
def test_after_a_failed_drain_the_same_command_adds_no_second_host(fleet: FakeReboots, then: tuple[str, ...]) -> None:
    fleet.kube.add_pod("slow", "w1", "ReplicaSet/slow")
    fleet.kube.pod_ends = lambda name: name != "slow"
    code, data = change("replace-node", "w1", "--timeout", "5")
    assert (code, data["added"], fleet.cordoned()) == (2, ["w6"], set())
    del fleet.kube.objects["Pod", "default", "slow"]
    assert (change(*then)[0], workers(fleet)) == (0, {"w2", "w3", "w6"})


@pytest.mark.parametrize("playbook", ["worker_install.yml", "worker_remove.yml"])
@pytest.mark.parametrize("then", [("runs", "resume"), ("replace-node", "w1")], ids=" ".join)
def test_a_killed_replacement_is_finished(fleet: FakeReboots, playbook: str, then: tuple[str, ...]) -> None:
    def kill(*_: object, **__: object) -> str:
        raise KilledError

    fleet.plane.fakes.playbooks.programs[playbook] = kill
    with pytest.raises(KilledError):
        invoke_cli("replace-node", "w1", "--yes")
    del fleet.plane.fakes.playbooks.programs[playbook]
    fleet.clock.sleep(1)
    code, data = change(*then)
    assert (code, workers(fleet)) == (0, {"w2", "w3", "w6"}), data
    assert run_json("runs", "list", "--unfinished")["data"]["runs"] == []


@pytest.mark.parametrize(
    "argv",
    [("w1", "w1"), ("w1", "w2"), ("m1",), ("w4",), ("w9",), ("w1", "w9"), ("w1", "--outdated"), ("--pool", "web")],
    ids=" ".join,
)
def test_a_wrong_replacement_is_refused(fleet: FakeReboots, argv: tuple[str, ...]) -> None:
    assert (change("replace-node", *argv)[0], workers(fleet)) == (3, {"w1", "w2", "w3"})


def test_outdated_workers_are_replaced_one_after_the_other_and_newer_ones_stay(fleet: FakeReboots) -> None:
    set_versions(fleet, w1="v1.19.9", w2="v1.20.1+k3", w3="v1.20.10")
    plan = run_json("replace-node", "--outdated", "--plan")["data"]["plan"]
    assert (naming("w2") in plan["warnings"], workers(fleet)) == (True, {"w1", "w2", "w3"})
    code, data = change("replace-node", "--outdated")
    assert (code, data["added"], data["removed"]) == (0, ["w6", "w7"], ["w1", "w2"]), data
    assert change("replace-node", "--outdated")[1]["changed"] is False


def test_outdated_reports_what_it_replaced_before_it_ran_out_of_hosts(fleet: FakeReboots) -> None:
    set_versions(fleet, w1="v1.19.9", w3="v1.19.9")
    code, data = change("replace-node", "--outdated")
    assert (code, data["removed"], data["message"]) == (2, ["w1"], naming("w3"))


def test_outdated_refuses_a_kubelet_that_is_newer_than_the_api_servers(fleet: FakeReboots) -> None:
    set_versions(fleet, w1="v1.19.9")
    fleet.kube.kubernetes = "1.19.9"
    code, data = change("replace-node", "--outdated")
    assert (code, data["message"]) == (4, naming("1.20.2", "1.19.9"))


def test_a_worker_is_rebooted_once_it_has_been_not_ready_for_long_enough(fleet: FakeReboots) -> None:
    break_nodes(fleet, "w1", seconds=500)
    code, data = change("repair")
    assert (code, data["changed"], data["plan"]["warnings"]) == (0, False, [naming("w1")])
    fleet.clock.sleep(101)
    assert (run_json("repair", "--plan")["exit_code"], fleet.log) == (0, [])
    code, data = change("repair")
    assert (code, data["rebooted"], data["removed"], fleet.log) == (0, ["w1"], [], ["w1"]), data


def test_a_worker_that_a_reboot_does_not_help_is_replaced(fleet: FakeReboots) -> None:
    fleet.sick.add("w1")
    break_nodes(fleet, "w1")
    code, data = change("repair")
    assert (code, fleet.log, data["added"], data["removed"]) == (0, ["w1"], ["w6"], ["w1"]), data
    assert data["failed"] == {}
    assert naming("w1", "is replaced") in data["warnings"]
    assert run_json("runs", "list", "--unfinished")["data"]["runs"] == []


@pytest.mark.parametrize(("hours", "reboots", "removed"), [(2, 1, ["w1"]), (30, 2, [])])
def test_a_relapse_within_a_day_is_replaced(fleet: FakeReboots, hours: int, reboots: int, removed: list[str]) -> None:
    break_nodes(fleet, "w1")
    change("repair")
    fleet.clock.sleep(hours * 3600)
    break_nodes(fleet, "w1")
    assert (change("repair")[1]["removed"], len(fleet.log)) == (removed, reboots)


def test_a_killed_repair_neither_reboots_again_nor_replaces_a_host_that_is_booting(fleet: FakeReboots) -> None:
    def kill(event: str) -> None:
        if event == "reboot w1":
            raise KilledError

    break_nodes(fleet, "w1")
    fleet.heard = kill
    with pytest.raises(KilledError):
        invoke_cli("repair", "--yes")
    code, data = change("repair")
    assert (code, data["changed"], fleet.log) == (0, False, ["w1"])


@pytest.mark.parametrize(("allowed", "code"), [("20%", 5), ("1", 5), ("2", 0), ("67%", 0), ("0", 3), ("x", 3)])
def test_too_many_unhealthy_workers_stop_all_repairs(fleet: FakeReboots, allowed: str, code: int) -> None:
    break_nodes(fleet, "w1", "w3")
    assert (change("repair", "--max-unhealthy", allowed)[0], fleet.log) == (code, [] if code else ["w1", "w3"])


def test_a_node_that_recovers_after_the_plan_is_not_rebooted(fleet: FakeReboots) -> None:
    break_nodes(fleet, "w1")
    fleet.kube.on_lease.append(lambda _: fleet.set_ready("w1", "True"))
    assert (change("repair")[0], fleet.log) == (0, [])


def test_a_share_allows_one_worker_of_a_small_pool() -> None:
    assert [limit("20%", count) for count in (1, 9, 10, 1000)] == [1, 1, 2, 200]


def test_annotated_and_cordoned_nodes_are_skipped(fleet: FakeReboots) -> None:
    fleet.kube.annotate(["w1"], {SKIP_ANNOTATION: ""})
    fleet.kube.cordon(["w3"])
    break_nodes(fleet, "w1", "w3")
    code, data = change("repair", "--max-unhealthy", "2")
    assert (code, data["plan"]["warnings"], fleet.log) == (0, [naming("w1"), naming("w3")], [])


def test_an_unreachable_host_without_a_bmc_is_reported_and_others_are_repaired(fleet: FakeReboots) -> None:
    fleet.off.add("w1")
    fleet.kube.add_pod("db-0", "w1", "StatefulSet/db")
    break_nodes(fleet, "w1", "w3")
    code, data = change("repair", "--max-unhealthy", "2")
    assert (code, data["rebooted"], data["hint"]) == (2, ["w3"], naming("scaler replace-node w1 --dead"))
    assert (workers(fleet), fleet.kube.of("Pod")["db-0"]["spec"]["nodeName"]) == ({"w1", "w2", "w3"}, "w1")
    assert (change("replace-node", "w1", "--dead")[0], workers(fleet)) == (0, {"w2", "w3", "w6"})


def test_an_unreachable_host_is_power_cycled_and_replaced_only_once_it_is_off(fleet: FakeReboots) -> None:
    hang(fleet, "w2")
    off_at_removal = []
    fleet.kube.refuse = lambda r: off_at_removal.append("w2" in fleet.off) if r[:2] == ("delete", "Node") else None
    code, data = change("repair", "--boot-timeout", "2m")
    assert (code, fleet.log, data["removed"], off_at_removal) == (0, ["w2"], ["w2"], [True]), data


def test_a_host_whose_bmc_does_not_answer_is_never_taken_for_off(fleet: FakeReboots) -> None:
    hang(fleet, "w2")
    fleet.results["BMC"] = None  # type: ignore[assignment]
    code, data = change("repair")
    assert (code, data["message"], workers(fleet)) == (2, naming("w2", "BMC"), {"w1", "w2", "w3"})
