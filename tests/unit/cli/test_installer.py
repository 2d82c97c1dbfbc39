"""Each change reports, or makes, the changes that the inventory of the cluster's installer needs."""

from __future__ import annotations

import json
import os
import signal
from contextlib import nullcontext
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, cast

import pytest
from typer.testing import CliRunner

from scaler.change.installer_tracker import Tracker
from scaler.cli.main import app
from scaler.clients.kube import resources
from scaler.clients.local.scaler_process import CommandResult, envelope
from scaler.control_plane.steps import restart_api_servers
from scaler.errors import ScalerError
from scaler.inventory import sources
from scaler.inventory.installers.inventory import Inventory
from scaler.jobs import history as job_history
from scaler.jobs import messages, service
from scaler.jobs.model import Jobs
from scaler.model.hooks import Hook
from scaler.nodes import write_inventory as inventory_steps
from scaler.session import session as sessions
from tests.fakes.clock import FakeClock
from tests.fakes.fleet import Fleet
from tests.fakes.leaving import inhabit
from tests.fakes.playbooks import Placed
from tests.messages import naming
from tests.unit.autoscaler.server import Server
from tests.unit.cli.commands import invoke_cli
from tests.unit.cli.installers import KUBEASZ, NEW, KillAfter, Masters, data, file, killed, live, use, with_settings
from tests.unit.engine.faults import KilledError

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from pathlib import Path

    from scaler.clients.local.scaler_process import ChildProcess, Commands
    from tests.fakes.session import FakeSession

__all__ = ["file", "live"]

N1, N2 = (f"{host.address} k8s_nodename='{host.name}'" for host in NEW)
WITH_N1 = KUBEASZ.replace("hunter2\n", f"hunter2\n{N1}\n")


def lines(found: dict[str, Any]) -> list[tuple[str, str, str]]:
    return [(each["action"], each["group"], each["line"]) for each in found.get("installer", {}).get("lines", ())]


def before_step(monkeypatch: pytest.MonkeyPatch, step: Any, act: Callable[[], object]) -> None:
    apply = step.apply
    monkeypatch.setattr(step, "apply", lambda *arguments: (act(), apply(*arguments))[1])


@pytest.mark.usefixtures("live")
def test_the_plan_and_the_result_have_the_lines_and_what_not_to_run() -> None:
    for option in ("--plan", "--yes"):
        text = invoke_cli("add-node", "n1", option).stdout.partition("later: kubeasz: ")[2]
        assert "Do not run ezctl" in text
        assert f"\n  add to [kube_node]: {N1}\n" in text
        assert "rotateCertificates" not in text


@pytest.mark.usefixtures("live")
def test_programs_get_the_lines_as_data_and_as_text() -> None:
    planned, done = data("scale", "--workers", "+1", "--plan"), data("scale", "--workers", "+1", "--yes")
    assert lines(planned) == lines(done) == [("add", "kube_node", N1)]
    assert (planned["installer"]["state"], done["installer"]["state"]) == ("planned", "pending")
    assert N1 in planned["warnings"][-1]
    assert N1 in done["later"]["kubeasz"]


@pytest.mark.parametrize("installer", ["", "none"])
def test_a_cluster_without_an_installer_gets_no_lines(live: FakeSession, installer: str) -> None:
    use(live, installer)
    found = data("add-node", "n1", "--yes")
    assert ("installer" in found, found["later"]) == (False, {})


@pytest.mark.long
def test_a_partial_success_names_only_the_host_that_joined(live: FakeSession) -> None:
    live.kubelets.ready = lambda name, _: name != "n2"
    assert lines(data("add-node", "n1", "n2", "--yes", exit_code=2)) == [("add", "kube_node", N1)]


@pytest.mark.long
def test_a_failure_that_was_rolled_back_leaves_the_file(live: FakeSession, file: Path) -> None:
    use(live, "kubeasz", file)
    live.kubelets.ready = lambda name, _: name != "n1"
    assert "installer" not in data("add-node", "n1", "--yes", exit_code=9)
    assert [(each.name, each.read_text()) for each in file.parent.iterdir()] == [("hosts", KUBEASZ)]


def test_the_file_is_edited_after_the_change_and_a_copy_is_kept(live: FakeSession, file: Path) -> None:
    use(live, "kubeasz", file)
    file.chmod(0o640)
    assert lines(data("add-node", "n1", "--plan")) == [("add", "kube_node", N1)]
    assert file.read_text() == KUBEASZ
    assert data("add-node", "n1", "--yes")["installer"]["state"] == "done"
    assert "installer" not in data("add-node", "n1", "--yes")
    backup = file.with_name("hosts.scaler.bak")
    assert (file.read_text(), backup.read_text()) == (WITH_N1, KUBEASZ)
    assert {each.stat().st_mode & 0o777 for each in (file, backup)} == {0o640}


def test_a_removal_keeps_the_comment_and_prints_no_password(live: FakeSession, file: Path, tmp_path: Path) -> None:
    live.fakes.kube.delete(resources.NODES, ["w1"])
    inhabit(live.fakes, tmp_path, "w1")
    live.fakes.playbooks.hosts["w1"] = Placed()
    use(live, "kubeasz", file)
    result = invoke_cli("remove-node", "w1", "--yes")
    assert "deleted from [kube_node]: 10.0.0.2 k8s_nodename='w1'\n" in result.stdout, result.output
    assert "hunter2" not in result.output
    assert "[kube_node]\n# rack 1\n\n[harbor]" in file.read_text()


@pytest.mark.parametrize(
    ("text", "why"),
    [
        (None, "No such file"),
        (KUBEASZ.replace("10.0.0.", "10.9.9."), "another cluster"),
        ("[web]\n10.0.0.1\n", "no hosts in [kube_master]"),
        (KUBEASZ.replace("# rack 1", "10.0.0.77 k8s_nodename='n1'"), "has n1 at 10.0.0.77"),
        (KUBEASZ.replace("# rack 1", N1.replace("n1", "old")), "has old at"),
        (KUBEASZ.replace("# rack 1", NEW[0].address), "without k8s_nodename"),
    ],
)
def test_a_wrong_file_is_refused_before_any_change(live: FakeSession, file: Path, text: str | None, why: str) -> None:
    use(live, "kubeasz", file)
    file.write_text(text) if text else file.unlink()
    assert why in invoke_cli("add-node", "n1", "--plan").stdout
    result = invoke_cli("add-node", "n1", "--yes")
    assert (result.exit_code, why in result.stderr) == (3, True), result.output
    assert "n1" not in live.fakes.kube.of("Node")


def test_a_failed_edit_prints_the_lines_and_the_same_command_retries_it(
    live: FakeSession, file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    use(live, "kubeasz", file)
    before_step(monkeypatch, inventory_steps.WRITE_INVENTORY, file.unlink)
    found = data("add-node", "n1", "--yes")
    assert lines(found) == [("add", "kube_node", N1)]
    assert "was not edited" in found["later"]["kubeasz"]
    file.write_text(KUBEASZ)
    data("add-node", "n1", "--yes")
    assert file.read_text() == WITH_N1


def test_an_edit_says_that_the_file_was_out_of_date_before(live: FakeSession, file: Path) -> None:
    use(live, "kubeasz", file)
    assert "in other hosts" not in data("add-node", "n1", "--yes")["later"]["kubeasz"]
    file.write_text(KUBEASZ)
    assert data("add-node", "n2", "--yes")["installer"]["notes"][0].endswith("scaler status --cluster prod")


def test_the_edit_of_the_plan_is_not_computed_again(
    live: FakeSession, file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    use(live, "kubeasz", file)
    edit, calls = Inventory.edit, []

    def counted(self: Inventory, changes: Any) -> Any:
        calls.append(changes)
        return edit(self, changes)

    monkeypatch.setattr(Inventory, "edit", counted)
    data("add-node", "n1", "--yes")
    assert (len(calls), file.read_text()) == (1, WITH_N1)


def test_an_edit_during_the_run_is_kept(live: FakeSession, file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    use(live, "kubeasz", file)
    before_step(monkeypatch, inventory_steps.WRITE_INVENTORY, lambda: file.write_text(f"# new\n{KUBEASZ}"))
    data("add-node", "n1", "--yes")
    assert file.read_text() == f"# new\n{WITH_N1}"


@pytest.mark.parametrize("step", ["nodes_opened", "inventory_written"])
@pytest.mark.parametrize(("command", "exit_code"), [("resume", 0), ("rollback", 9), ("again", 0)])
def test_the_command_after_a_killed_run_reports_its_hosts(
    live: FakeSession, step: str, command: str, exit_code: int
) -> None:
    run = killed(live, step)
    argv = ["add-node", "n1"] if command == "again" else ["runs", command, run]
    assert lines(data(*argv, "--yes", exit_code=exit_code)) == [("add", "kube_node", N1)]


def test_a_host_that_is_rolled_back_needs_no_line(live: FakeSession) -> None:
    assert "installer" not in data("runs", "rollback", killed(live, "kubelet_joined"), "--yes")


@pytest.mark.usefixtures("live")
def test_a_job_records_and_sends_the_lines(tmp_path: Path) -> None:
    class InProcess:
        def run(self, argv: Sequence[str], **_: object) -> CommandResult:
            result = CliRunner().invoke(app, argv)
            return CommandResult(result.exit_code, envelope(result.stdout))

    found = Jobs.model_validate({"jobs": {"up": {"schedule": "0 8 * * *", "action": {"do": "scale", "workers": 2}}}})
    known, commands = service.ClusterJobs("prod", tmp_path, found), cast("Commands", InProcess())
    record = service.run(known, "up", FakeClock(), commands, lambda _: None, scheduled=False)
    assert record.added == ("n1",)
    assert f"add to [kube_node]: {N1}" in messages.text(record)
    assert N1 in "".join(job_history.records("prod", "up")[-1].later)


@pytest.mark.long
@pytest.mark.usefixtures("live")
def test_the_autoscaler_logs_the_lines() -> None:
    result = CommandResult(0, envelope(invoke_cli("add-node", "n1", "--yes", "--output", "json").stdout))
    server = Server(Fleet())
    process = cast("ChildProcess", SimpleNamespace(wait=lambda: result))
    server.worker._clients = server.worker._clients._replace(start=lambda _: process)
    server.worker.inspect()
    server.groups.increase("web", 1)
    server.worker._work()
    assert f"add to [kube_node]: {N1}" in "".join(server.output)


def test_the_units_of_jobs_may_write_the_file(
    live: FakeSession, file: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    use(live, "kubeasz", file)
    (tmp_path / "jobs.yaml").write_text("jobs: {up: {schedule: 0 8 * * *, action: {do: scale, workers: 2}}}\n")
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path / "cache"))
    argv = ["job", "install", "--cluster", str(tmp_path), "--directory", str(tmp_path / "units")]
    assert CliRunner().invoke(app, argv).exit_code == 0
    assert f"ReadWritePaths=-{file.parent}\n" in (tmp_path / "units" / "scaler-job-prod_up.service").read_text()


def test_kubespray_gets_its_own_lines(live: FakeSession) -> None:
    use(live, "kubespray")
    found, address = data("add-node", "n1", "--yes"), NEW[0].address
    assert lines(found) == [("add", "kube_node", f"n1 ansible_host={address} ip={address}")]
    assert "Do not run cluster.yml" in found["later"]["kubespray"]
    assert f"n1: {{ansible_host: {address}, ip: {address}}}" in found["later"]["kubespray"]


def test_kubeadm_has_no_lines_but_its_upgrade(live: FakeSession) -> None:
    use(live, "kubeadm")
    found = data("add-node", "n1", "--yes")
    assert "kubeadm upgrade node" in found["later"].get("kubeadm", "")
    assert lines(found) == []


def run_directly_on(live: FakeSession, monkeypatch: pytest.MonkeyPatch, file: Path, **hosts: Any) -> None:
    names = {"masters": "kube_master", "workers": "kube_node"}
    update = {"hosts_file": file, "hosts_digest": sources.digest(file), "group_names": names, **hosts}
    update["masters"] = tuple(each.model_copy(update={"listed_as": each.address}) for each in live.cluster.masters)
    live.cluster = with_settings(live.cluster, installer="").model_copy(update=update)
    monkeypatch.setattr(sessions, "opened", lambda _: nullcontext(live))


def test_in_the_installers_own_file_a_new_host_is_written_by_its_address(
    live: FakeSession, file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    run_directly_on(live, monkeypatch, file, standby=())
    found = data("add-node", NEW[0].address, "--name", "n1", "--yes")
    added = set(file.read_text().splitlines()) - set(KUBEASZ.splitlines())
    assert added == {f"{NEW[0].address} ansible_host={NEW[0].address} k8s_nodename=n1"}
    assert (found["installer"]["state"], lines(found)) == ("done", [])
    assert [each.name for each in file.parent.iterdir()] == ["hosts"]


def test_in_the_installers_own_file_a_name_that_it_cannot_use_is_reported(
    live: FakeSession, file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    line = f"n1 ansible_host={NEW[0].address}"
    file.write_text(f"{KUBEASZ}[standby]\n{line}\n")
    run_directly_on(live, monkeypatch, file, standby=NEW[:1])
    assert lines(data("add-node", "n1", "--yes")) == [("delete", "kube_node", line), ("add", "kube_node", N1)]


def master(action: str, number: int) -> list[tuple[str, str, str]]:
    address = f"10.0.0.{number}"
    return [(action, "kube_master", f"{address} k8s_nodename='m{number}'"), (action, "etcd", address)]


def test_masters_join_and_leave_two_groups_and_the_kubeconfig_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    Masters(tmp_path, monkeypatch, "m2", "m3")
    assert lines(data("add-master", "m2", "m3", "--yes")) == master("add", 2) + master("add", 3)
    found = data("remove-master", "m1", "--allow-even", "--yes")
    assert lines(found) == master("delete", 1)
    assert "-i hosts /etc/kubeasz/roles/deploy/deploy.yml -t create_kctl_cfg" in found["later"]["kubeasz"]
    assert "CLUSTER" not in found["later"]["kubeasz"]


def test_a_replacement_edits_both_hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, file: Path) -> None:
    file.write_text("[etcd]\n10.0.0.[1:3]\n[kube_master]\n10.0.0.[1:3]\n[kube_node]\n10.0.0.1\n10.0.0.41\n")
    Masters(tmp_path, monkeypatch, "m4", masters=3).settings["installer_inventory"] = file
    found = data("replace-master", "m1", "m4", "--yes")
    assert file.read_text() == (
        "[etcd]\n10.0.0.[2:3]\n10.0.0.4\n[kube_master]\n10.0.0.[2:3]\n10.0.0.4 k8s_nodename='m4'\n"
        "[kube_node]\n10.0.0.41\n"
    )
    assert f"-i {file} {tmp_path}/kubeasz/roles/deploy/deploy.yml" in found["later"]["kubeasz"]


def test_etcd_members_have_only_a_line_in_etcd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    there = Masters(tmp_path, monkeypatch, "e2", "e3", etcd=1)
    # The only API server is not restarted.
    assert lines(data("add-etcd", "e2", "e3", "--yes", exit_code=2)) == [
        ("add", "etcd", "10.0.0.32"),
        ("add", "etcd", "10.0.0.33"),
    ]
    there.settings["installer"] = "kubespray"
    found = data("remove-etcd", "e3", "--allow-even", "--yes", exit_code=2)
    assert lines(found) == [("delete", "etcd", "e3 ansible_host=10.0.0.33 ip=10.0.0.33")]
    assert "etcd_member_name" in found["later"]["kubespray"]


def fail() -> None:
    raise ScalerError("m1 does not answer")


@pytest.mark.parametrize("interrupted", [False, True])
def test_a_master_that_stays_after_an_error_is_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, interrupted: bool
) -> None:
    Masters(tmp_path, monkeypatch, "m2", "m3")
    before_step(
        monkeypatch,
        restart_api_servers.RESTART_API_SERVERS,
        (lambda: os.kill(os.getpid(), signal.SIGINT)) if interrupted else fail,
    )
    result = invoke_cli("add-master", "m2", "m3", "--yes", "--output", "json")
    assert result.exit_code != 0
    assert sorted(lines(json.loads(result.stdout)["data"])) == sorted([*master("add", 2), *master("add", 3)])


@pytest.mark.long
def test_hooks_see_the_edited_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, file: Path) -> None:
    seen = tmp_path / "seen"
    hook = Hook(name="copy", at=("after-add", "after-remove"), command=("cp", str(file), str(seen)))
    Masters(tmp_path, monkeypatch, "m2", "m3").settings |= {"installer_inventory": file, "hooks": (hook,)}
    file.write_text(KUBEASZ.replace("10.0.0.2 ", "10.0.0.41 "))
    for command in ("add-master", "remove-master"):
        before = file.read_text()
        update = data(command, "m2", "m3", "--yes")["installer"]
        assert seen.read_text() == file.read_text() != before
        assert (len(update["lines"]), file.with_name("hosts.scaler.bak").read_text()) == (4, before)


def test_status_and_the_plan_of_a_master_name_unknown_load_balancers(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, file: Path
) -> None:
    Masters(tmp_path, monkeypatch, "m2", "m3").settings["installer_inventory"] = file
    file.write_text(KUBEASZ.replace("10.0.0.2 ", "10.0.0.41 ") + "[ex_lb]\n10.0.0.77 LB_ROLE=master\n")
    advice = naming("ex_lb", "10.0.0.77", "scaler adopt --refresh", "--installer-inventory", file)
    assert advice in [f"{each['message']}; {each['next']}" for each in data("status")["problems"]]
    assert advice in data("add-master", "m2", "m3", "--plan")["installer"]["notes"]


def test_status_advises_to_finish_the_run_of_new_masters(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, file: Path
) -> None:
    there = Masters(tmp_path, monkeypatch, "m2", "m3")
    there.settings["installer_inventory"] = file
    file.write_text(KUBEASZ.replace("10.0.0.2 ", "10.0.0.41 "))

    def advice() -> list[str]:
        problems = json.loads(invoke_cli("status", "--output=json").stdout)["data"]["problems"]
        return [each["next"] for each in problems if str(file) in each["message"]]

    with monkeypatch.context() as patch:
        patch.setattr(Tracker, "on_event", KillAfter("sets_equal").on_event)
        with pytest.raises(KilledError):
            invoke_cli("add-master", "m2", "m3", "--yes")
    for number in (2, 3):
        # kubeasz's masters have no role, and have joined as nodes before their control plane starts.
        there.plane.fakes.kube.add_node(f"m{number}", address=f"10.0.0.{number}", cidr=f"10.244.20{number}.0/24")
    assert advice() == [naming("ezctl", "add-master", "scaler runs resume")]
    assert "kube_node" not in advice()[0]


def test_status_warns_of_a_file_that_does_not_match(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, file: Path
) -> None:
    there = Masters(tmp_path, monkeypatch)
    there.settings["installer_inventory"] = file

    def advice() -> list[str]:
        return [each["next"] for each in data("status")["problems"] if str(file) in each["message"]]

    assert [each.partition(": ")[2] for each in advice()] == [
        "delete from [kube_node]: 10.0.0.2 k8s_nodename='w1'; add to [kube_node]: 10.0.0.41 k8s_nodename='w1'"
    ]
    file.write_text(KUBEASZ.replace("10.0.0.2 ", "10.0.0.41 "))
    assert advice() == []
    # The installer adds a master, of which scaler's inventory knows nothing.
    there.plane.fakes.kube.add_node("m9", address="10.0.0.9")
    file.write_text(file.read_text().replace("[kube_master]\n", "[kube_master]\n10.0.0.9 k8s_nodename=m9\n"))
    assert advice() == []
    file.unlink()
    assert advice() == ["correct the file or the variable"]
