"""An unfinished run blocks only what it endangers, and can be given up."""

from __future__ import annotations

import base64
import json
import shlex
from typing import TYPE_CHECKING, Any, cast

import pytest
import trustme
import yaml

from scaler.cli.output import jobs_view
from scaler.clients import pins
from scaler.clients.kube import kubeconfig
from scaler.control_plane.load_balancers.steps.update import UPDATE_LOAD_BALANCERS
from scaler.engine.host_identity import LEAVING_ANNOTATION
from scaler.jobs import service
from scaler.jobs.model import Jobs
from tests.fakes.certificates import CertifiedCluster
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.reboots import FakeReboots
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli, opened, run_json
from tests.unit.cli.pools import change, fleet
from tests.unit.cli.runs import InProcess, killed_before, unfinished

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.jobs.history import JobRecord

__all__ = ["fleet"]


def job(plane: FakeControlPlane, do: str, **action: Any) -> JobRecord:
    jobs = Jobs.model_validate({"jobs": {"night": {"schedule": "daily", "action": {"do": do, **action}}}})
    known = service.ClusterJobs("prod", plane.directory, jobs, inventory=plane.session().cluster)
    return service.run(known, "night", plane.fakes.clock, cast("Any", InProcess()), lambda _: None)


def follow(hint: str) -> dict[str, Any]:
    """Run the last command of ``hint``."""
    code, data = change(*shlex.split(hint.rpartition("scaler ")[2].partition(" --cluster")[0]))
    assert code == 0, data
    return data


def stays_off(fleet: FakeReboots, name: str) -> dict[str, Any]:
    fleet.stuck.add(name)
    code, data = change("reboot", name, "--boot-timeout", "10s")
    fleet.set_ready(name, "Unknown")
    assert (code, unfinished()) == (9, [data["run"]])
    return data


@pytest.mark.long
def test_a_host_that_does_not_boot_stops_neither_snapshots_nor_changes_of_other_hosts(fleet: FakeReboots) -> None:
    stays_off(fleet, "w1")
    assert job(fleet.plane, "snapshot").exit_code == 0
    assert job(fleet.plane, "status").ran[0].argv[0] == "status"
    assert job(fleet.plane, "add-node", hosts=["w4"]).added == ("w4",)
    assert job(fleet.plane, "reboot", hosts=["w3"]).rebooted == ("w3",)
    fleet.set_ready("w2", "False")
    fleet.clock.sleep(3600)
    record = job(fleet.plane, "repair")
    assert (record.exit_code, record.rebooted, record.message) == (2, ("w2",), naming("w1")), record


def test_a_job_names_the_worker_that_its_repair_skips(fleet: FakeReboots, capsys: pytest.CaptureFixture[str]) -> None:
    run = stays_off(fleet, "w1")["run"]
    record = job(fleet.plane, "repair")
    assert (record.message, record.hint) == (naming("w1"), naming(f"runs abandon {run}"))
    for each in (record, job(fleet.plane, "snapshot"), job(fleet.plane, "reboot", hosts=["w3"])):
        jobs_view.show_record(each)
    printed = capsys.readouterr().out
    assert "rebooted w3" in printed
    assert "nothing" not in printed


def test_the_wait_for_a_boot_ends_at_its_timeout(fleet: FakeReboots) -> None:
    began = fleet.clock.monotonic()
    stays_off(fleet, "w1")
    assert 10 <= fleet.clock.monotonic() - began < fleet.plane.settings.reconnect_seconds


def test_a_rollback_that_can_undo_nothing_does_not_print_done(fleet: FakeReboots) -> None:
    result = invoke_cli("runs", "rollback", stays_off(fleet, "w1")["run"], "--yes")
    assert (result.exit_code, "done:" in result.stdout) == (9, False)


def test_a_run_does_not_count_in_a_cluster_that_was_built_again(
    fleet: FakeReboots, monkeypatch: pytest.MonkeyPatch
) -> None:
    path, session = fleet.plane.settings.admin_kubeconfig, fleet.plane.session

    def connect() -> Any:
        pins.keep(path)
        kubeconfig.document(path)
        return session()

    monkeypatch.setattr(fleet.plane, "session", connect)
    run = killed_before("reboot_requested", "reboot", "w1")
    first, config = path.read_text(), yaml.safe_load(path.read_text())
    config["clusters"][0]["cluster"]["certificate-authority-data"] = base64.b64encode(
        trustme.CA().cert_pem.bytes()
    ).decode()
    path.write_text(yaml.safe_dump(config))
    assert unfinished() == []
    assert [change("runs", verb, run)[0] for verb in ("resume", "rollback")] == [3, 3]
    assert run_json("reboot", "w1", "--plan")["data"]["plan"]["resumes"] == ""
    path.write_text(first)
    assert unfinished() == [run]


def test_a_job_that_would_change_the_host_is_refused_until_the_run_is_given_up(fleet: FakeReboots) -> None:
    run = killed_before("worker_installed", "add-node", "w4")
    record = job(fleet.plane, "scale", workers=4)
    assert (record.exit_code, record.message) == (5, naming(run, "w4"))
    follow(record.hint)
    assert job(fleet.plane, "scale", workers=4).added == ("w4",)


def test_hosts_that_a_reboot_has_not_reached_are_free(fleet: FakeReboots) -> None:
    killed_before("reboot_requested", "reboot", "w1", "w2")
    assert job(fleet.plane, "remove-node", hosts=["w1"]).exit_code == 5
    assert job(fleet.plane, "remove-node", hosts=["w2"]).removed == ("w2",)


def test_a_repair_goes_on_if_its_own_earlier_run_cannot_be_finished(fleet: FakeReboots) -> None:
    run = killed_before("kubelet_joined", "replace-node", "w1", "w6", job="night")
    fleet.off.add("w6")
    fleet.set_ready("w3", "False")
    fleet.clock.sleep(3600)
    record = job(fleet.plane, "repair")
    assert (record.result, record.rebooted, record.message) == ("failed", ("w3",), naming(run))
    follow(record.hint)
    assert job(fleet.plane, "repair").result == "done"


@pytest.mark.long
def test_a_run_on_a_master_blocks_the_control_plane_but_no_renewal_of_other_hosts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    plane = CertifiedCluster(tmp_path, masters=3, balancers=1, workers=2)
    FakeReboots(opened(plane, monkeypatch, tmp_path))
    run = killed_before("nodes_drained", "reboot", "m1")
    assert job(plane, "reboot", hosts=["m2"]).exit_code == 5
    assert job(plane, "reboot", hosts=["w1"]).exit_code == 0
    plane.end_in(60)
    record = job(plane, "certs", renew=True)
    assert (record.exit_code, {host for host, _ in plane.restarts}) == (2, {"m2", "m3", "w1", "w2"}), record
    assert naming("m1", run) in record.later


@pytest.mark.parametrize("source", ["the failure", "the rollback", "runs list"])
def test_each_message_leads_to_giving_up_and_then_to_the_replacement(fleet: FakeReboots, source: str) -> None:
    failed = stays_off(fleet, "w1")
    hints = {
        "the failure": failed["hint"],
        "runs list": run_json("runs", "list")["data"]["runs"][0]["next"],
        "the rollback": change("runs", "rollback", failed["run"])[1]["hint"],
    }
    data = follow(hints[source])
    assert (data["abandons"], unfinished(), fleet.cordoned()) == (failed["run"], [], {"w1"})
    assert LEAVING_ANNOTATION not in fleet.kube.of("Node")["w1"]["metadata"]["annotations"]
    assert f"abandoned by {data['run']}" in invoke_cli("runs", "list").stdout
    assert [change("runs", verb, failed["run"])[0] for verb in ("resume", "rollback", "abandon")] == [3, 3, 3]
    assert follow(data["later"]["w1"])["removed"] == ["w1"]


def test_another_machine_gives_a_run_up_for_all(fleet: FakeReboots, tmp_path: Path) -> None:
    run = stays_off(fleet, "w1")["run"]
    with pytest.MonkeyPatch.context() as patched:
        patched.setenv("SCALER_STATE_DIR", str(tmp_path / "other"))
        assert (change("runs", "abandon", run, "--plan")[1]["changed"], unfinished()) == (False, [run])
        assert change("runs", "abandon", run)[0] == 0
    assert unfinished() == []


def test_giving_up_a_run_leaves_another_change_of_the_host_unfinished(fleet: FakeReboots) -> None:
    first = killed_before("nodes_drained", "reboot", "w1")
    killed_before("nodes_drained", "remove-node", "w1")
    data = change("runs", "abandon", killed_before("nodes_drained", "remove-node", "w1"))[1]
    assert unfinished() == [first]
    follow(data["later"]["w1"])
    assert ("w1" in fleet.kube.of("Node"), unfinished()) == (False, [])


def test_a_new_reboot_does_not_continue_one_that_was_given_up(fleet: FakeReboots) -> None:
    fleet.stuck.add("w2")
    change("runs", "abandon", change("reboot", "w1", "w2", "w3")[1]["run"])
    assert change("reboot", "w1", "w3")[1]["rebooted"] == ["w1", "w3"]


@pytest.mark.parametrize("step", ["learner_started", "control_plane_started"])
def test_no_etcd_member_is_left_behind(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, step: str) -> None:
    plane = opened(FakeControlPlane(tmp_path, "m4", masters=3), monkeypatch, tmp_path)
    code, data = change("runs", "abandon", killed_before(step, "add-master", "m4", "--allow-even"))
    assert (code, data["message"]) == (5, naming("m4", "etcd"))
    if step == "control_plane_started":
        plane.fakes.ssh.machines["m4"].unreachable = True
        plane.machines["m4"].units.clear()
        plane.etcd.stop("10.0.0.4")
        plane.kubelets.ready = lambda name, _: name != "m4"
        tree = yaml.safe_load((tmp_path / "hosts.yml").read_text())
        groups = tree["all"]["children"]
        groups["masters"]["hosts"]["m4"] = groups["standby"]["hosts"].pop("m4")
        (tmp_path / "hosts.yml").write_text(yaml.safe_dump(tree))
    follow(data["hint"])
    assert (len(plane.etcd.members()), unfinished()) == (3, [])


def test_the_list_names_the_run_that_finished_a_run_and_no_later_one(fleet: FakeReboots) -> None:
    first = killed_before("worker_installed", "add-node", "w4")
    second = change("scale", "--workers", "4")[1]["run"]
    fleet.plane.machines["w4"].files["/var/lib/scaler/worker.json"] = json.dumps({"claim": {"node": "w4"}})
    assert change("remove-node", "w4", "--keep-binaries")[0] == 0
    fleet.plane._remove(fleet.plane.host("w4"), {}, check=False)
    code, data = change("add-node", "w4")
    assert code == 0, data
    line = next(line for line in invoke_cli("runs", "list").stdout.splitlines() if line.startswith(first))
    assert line.rstrip().endswith(f"resumed by {second}")
    assert run_json("runs", "show", first)["data"]["taken_over"] == {"w4": second}


@pytest.mark.long
def test_a_resume_that_has_failed_can_be_repeated(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    plane = opened(FakeControlPlane(tmp_path, "m4", masters=3), monkeypatch, tmp_path)
    first = killed_before("control_plane_started", "add-master", "m4", "--allow-even")
    with monkeypatch.context() as patch:
        patch.setattr(type(UPDATE_LOAD_BALANCERS), "apply", lambda *_: {"m4": "its disk is full"})
        assert [change("runs", "resume", first)[0] for _ in range(2)] == [9, 9]
    assert change("runs", "resume", first)[0] == 0
    assert ("m4" in plane.groups()["masters"], unfinished()) == (True, [])
    assert change("runs", "resume", first)[0] == 3
