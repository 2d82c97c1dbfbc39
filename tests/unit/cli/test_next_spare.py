"""Another host on standby takes the place of one that fails to join, which is reported and then taken last."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any, cast

import pytest

from scaler.jobs import messages, service
from scaler.jobs.model import Jobs
from tests.fakes.session import facts
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli, run_json
from tests.unit.cli.pools import break_nodes, change, fleet, set_versions, workers
from tests.unit.cli.runs import InProcess, killed_before, unfinished

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.jobs.history import JobRecord
    from scaler.model.inventory import Host
    from tests.fakes.reboots import FakeReboots

__all__ = ["fleet"]

OLD = {"w1", "w2", "w3"}
GROW = ("scale", "--workers", "+1")
RECORDS = ("ConfigMap", "kube-system", "scaler-standby-failed-joins")


@pytest.fixture(autouse=True)
def _receipts(fleet: FakeReboots) -> None:
    """Let preflight see what the playbooks install and remove, so that a host can be tried twice."""

    def write_receipt(_: str, name: str) -> None:
        claim = {"cluster": "prod", "node": name}
        fleet.plane.machines[name].files["/var/lib/scaler/worker.json"] = json.dumps({"claim": claim})
        fleet.plane.fakes.ssh.machines[name].facts = facts(fleet.plane.host(name), receipt=claim)

    def reset(host: Host, *_: object) -> str:
        fleet.plane.machines[host.name].files.clear()
        fleet.plane.machines[host.name].units.clear()
        fleet.plane.fakes.playbooks.hosts.pop(host.name, None)
        fleet.plane.fakes.ssh.machines[host.name].facts = facts(host)
        return ""

    fleet.plane.fakes.playbooks.installed.append(write_receipt)
    fleet.plane.fakes.playbooks.programs["worker_remove.yml"] = reset


def fail_on(fleet: FakeReboots, *names: str) -> None:
    fleet.kube.pod_starts = lambda node: node not in names


def order() -> list[str]:
    """Return the four hosts on standby in the order in which they are taken."""
    return [host["name"] for host in run_json("scale", "--workers", "+4", "--plan")["data"]["plan"]["hosts"]]


def tried(fleet: FakeReboots) -> set[str]:
    return {each["metadata"]["name"] for each in fleet.kube.ever if each["kind"] == "Node"} - OLD - {"m1"}


def job(fleet: FakeReboots, action: dict[str, Any], **guards: int) -> JobRecord:
    jobs = Jobs.model_validate({"jobs": {"night": {"schedule": "daily", "action": action, "guards": guards}}})
    known = service.ClusterJobs("prod", fleet.plane.directory, jobs, inventory=fleet.plane.session().cluster)
    return service.run(known, "night", fleet.clock, cast("Any", InProcess()), lambda _: None)


@pytest.mark.long
@pytest.mark.parametrize("fault", ["installation", "kubelet", "smoke tests"])
def test_scale_takes_the_next_host_and_reports_the_faulty_one(fleet: FakeReboots, fault: str) -> None:
    if fault == "installation":
        fleet.plane.fakes.playbooks.fails["worker_install.yml", "w4"] = "no space left"
    elif fault == "kubelet":
        fleet.plane.kubelets.ready = lambda name, _: name != "w4"
    else:
        fail_on(fleet, "w4")
    code, data = change(*GROW)
    assert (code, data["added"], data["failed"], workers(fleet), unfinished()) == (0, ["w5"], {}, {*OLD, "w5"}, [])
    assert data["plan"]["candidates"] == {"w5": ["join"], "w6": ["join"], "w7": ["join"]}
    assert list(data["passed_over"]) == data["measures"]["failed_joins"] == ["w4"]
    assert "w4" in invoke_cli(*data["later"]["w4"].rpartition("scaler ")[2].split()).stdout


def test_only_the_missing_hosts_are_taken_and_only_from_the_pool(fleet: FakeReboots) -> None:
    fail_on(fleet, "w4")
    result = invoke_cli("scale", "--pool", "web", "--to", "5", "--yes")
    assert (result.exit_code, workers(fleet)) == (0, {*OLD, "w6", "w7"})
    assert result.stdout == naming("later: w4", "its join failed", "no such image")


def test_a_host_that_the_plan_did_not_name_is_not_taken(fleet: FakeReboots) -> None:
    def starts(node: str) -> bool:
        fleet.off.clear()
        return node != "w4"

    fleet.off.add("w5")
    fleet.kube.pod_starts = starts
    assert change(*GROW)[1]["added"] == ["w6"]


@pytest.mark.long
def test_a_failed_host_is_last_on_any_machine_until_it_has_joined(
    fleet: FakeReboots, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    fail_on(fleet, "w4")
    code, data = change("add-node", "w4")
    assert (code, tried(fleet)) == (9, {"w4"})
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "other"))
    assert order() == ["w5", "w6", "w7", "w4"]
    assert run_json(*GROW, "--plan")["data"]["passed_over"] == {"w4": naming(data["run"])}
    fail_on(fleet)
    assert (change("add-node", "w4")[0], change("remove-node", "w4")[0]) == (0, 0)
    assert order()[0] == "w4"


@pytest.mark.parametrize(("old", "new"), [("10.0.0.44", "10.0.0.99"), ("{", "")], ids=["another address", "damaged"])
def test_a_record_that_is_not_of_the_host_is_ignored(fleet: FakeReboots, old: str, new: str) -> None:
    fail_on(fleet, "w4")
    change("add-node", "w4")
    data = fleet.kube.objects[RECORDS]["data"]
    data["w4"] = data["w4"].replace(old, new)
    assert order()[0] == "w4"


def test_the_next_host_joins_although_the_record_cannot_be_written(fleet: FakeReboots) -> None:
    fail_on(fleet, "w4")
    fleet.kube.policy = lambda body: "exceeded quota" if body["kind"] == "ConfigMap" else ""
    code, data = change(*GROW)
    assert (code, data["added"]) == (0, ["w5"])
    assert naming(RECORDS[2], "exceeded quota") in data["warnings"]


@pytest.mark.parametrize("size", ["+1", "+3"])
def test_three_failures_in_a_row_end_the_command(fleet: FakeReboots, size: str) -> None:
    fail_on(fleet, "w4", "w5", "w6", "w7")
    ended = run_json("scale", "--workers", size, "--yes")
    assert (ended["exit_code"], tried(fleet), workers(fleet)) == (9, {"w4", "w5", "w6"}, OLD)
    assert naming("cluster", "scaler status") in ended["data"]["warnings"]
    assert order() == ["w7", "w4", "w5", "w6"]


@pytest.mark.parametrize("fault", ["no pod CIDR", "no Service"])
def test_a_fault_of_the_cluster_takes_no_other_host_and_blames_none(fleet: FakeReboots, fault: str) -> None:
    if fault == "no pod CIDR":
        fleet.kube.cidr_delay = 1e6
    else:
        fleet.kube.policy = lambda body: "denied" if body["kind"] in {"Service", "Pod"} and tried(fleet) else ""
    assert (change(*GROW)[0], tried(fleet)) == (9, {"w4"})
    assert RECORDS not in fleet.kube.objects


@pytest.mark.long
def test_a_host_that_is_not_rolled_back_keeps_its_place_for_the_next_run(fleet: FakeReboots) -> None:
    fail_on(fleet, "w4")
    fleet.plane.fakes.playbooks.fails["worker_remove.yml", "w4"] = "read-only file system"
    code, data = change(*GROW)
    assert (code, list(data["left"]), tried(fleet)) == (9, ["w4"], {"w4"})
    fleet.plane.fakes.playbooks.fails.clear()
    assert (change(*GROW)[1]["added"], workers(fleet), unfinished()) == (["w5"], {*OLD, "w5"}, [])


@pytest.mark.parametrize("size", [4, "+1"])
def test_a_job_succeeds_within_its_guard_and_notifies_of_the_faulty_host(fleet: FakeReboots, size: object) -> None:
    fail_on(fleet, "w4")
    record = job(fleet, {"do": "scale", "workers": size}, max_change=1)
    assert (record.result, record.added, record.failed_joins) == ("done", ("w5",), ("w4",))
    assert messages.is_wanted(record, ("failure",))
    assert messages.text(record) == naming("added w5", "w4 failed to join")
    assert messages.text(record) == naming("later: w4", "no such image", "scaler runs show")


@pytest.mark.long
def test_a_job_takes_the_next_host_if_the_host_of_its_killed_run_fails(fleet: FakeReboots) -> None:
    killed_before("join_verified", "scale", "--workers", "4", job="night")
    fail_on(fleet, "w4")
    record = job(fleet, {"do": "scale", "workers": 4})
    assert (record.result, record.added, record.failed_joins, unfinished()) == ("done", ("w5",), ("w4",), [])


REPLACEMENTS = ["replace-node w1", "replace-node --outdated", "repair"]


def needs_replacement(fleet: FakeReboots, command: str) -> None:
    set_versions(fleet, w1="v1.19.9")
    if command == "repair":
        fleet.sick.add("w1")
        break_nodes(fleet, "w1")


@pytest.mark.long
@pytest.mark.parametrize("command", REPLACEMENTS)
def test_a_replacement_takes_the_next_like_host(fleet: FakeReboots, command: str) -> None:
    needs_replacement(fleet, command)
    fleet.kube.label(["w1"], {"team": "a"})
    fail_on(fleet, "w6")
    code, data = change(*command.split())
    assert (code, data["added"], data["removed"], unfinished()) == (0, ["w7"], ["w1"], []), data
    assert (data["measures"]["failed_joins"], "w6" in data["later"], "w6" in data["failed"]) == (["w6"], True, False)
    assert fleet.kube.of("Node")["w7"]["metadata"]["labels"]["team"] == "a"
    assert run_json("replace-node", "w2", "--plan")["data"]["plan"]["joins"] == ["w1"]


@pytest.mark.parametrize("command", REPLACEMENTS)
def test_the_old_worker_stays_if_all_like_hosts_fail(fleet: FakeReboots, command: str) -> None:
    needs_replacement(fleet, command)
    fail_on(fleet, "w6", "w7")
    code, data = change(*command.split())
    assert (code, data["message"], tried(fleet), workers(fleet)) == (9, naming("w7"), {"w6", "w7"}, OLD)


@pytest.mark.long
def test_a_rolled_back_host_does_not_count_for_the_guard_of_a_repair(fleet: FakeReboots) -> None:
    needs_replacement(fleet, "repair")
    fail_on(fleet, "w6")
    record = job(fleet, {"do": "repair"}, max_change=2)
    assert (record.result, record.added, record.failed_joins) == ("done", ("w7",), ("w6",))
