"""What a run stores in the cluster, when, and what it does if it cannot."""

from __future__ import annotations

import base64
import json
import random
import shutil
from typing import TYPE_CHECKING, Any

import pytest

from scaler.change import host_plans
from scaler.clients.kube import journals
from scaler.clients.kube.journals import JournalSummary
from scaler.engine import history
from scaler.engine.events import Event
from scaler.engine.shared import download, upload
from scaler.engine.shared.content import Filter
from scaler.errors import LockedError
from scaler.model.plans.known_steps import find as find_step
from tests.fakes import context
from tests.fakes.clock import BEGIN, FakeClock
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.controllers import Controllers, before
from tests.fakes.kube import TIMEOUT, FakeKube, Status

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.kube import Request

ADD = ("add-node", "n1", "--yes")


@pytest.fixture
def machines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Controllers:
    return Controllers.of_workers(tmp_path, monkeypatch, "n1", "n2")


def is_of_journal(request: Request) -> bool:
    return request.kind == "Secret" and not request.name.startswith("bootstrap-token-")


def finished_runs(machines: Controllers, count: int) -> list[str]:
    """Make runs that change nothing."""
    live = machines.connect()
    names = []
    for _ in range(count):
        live.clock.sleep(1)
        live.begin_planning()
        names.append(host_plans.run(live, context.plan([]), []).run)
    return names


@pytest.fixture
def three_kept(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (upload, download):
        monkeypatch.setattr(module, "KEPT_JOURNAL_COUNT", 3)


def test_both_journals_are_current_before_each_step_and_fact(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    plane = FakeControlPlane(tmp_path, "m3", masters=2)
    machines, lags = Controllers(tmp_path, monkeypatch, plane.session), dict[str, set[int]]()

    def compare(event: Event) -> None:
        lag = history.runs("prod")[-1].count - len(machines.events(event.run))
        lags.setdefault(event.data.get("intent") or event.kind, set()).add(lag)

    with machines.observing(compare):
        machines.scaler("add-master", "m3", "--yes")
    assert lags.pop("step-done") == {1}
    assert {"step-intent", "member add --learner", "member promote", "run-ended"} <= lags.keys()
    assert {lag for each in lags.values() for lag in each} == {0}


def test_a_change_on_a_new_machine_lists_metadata_once_and_reads_no_finished_journal(machines: Controllers) -> None:
    finished_runs(machines, 52)
    machines.use("second")
    machines.kube.requests.clear()
    run = machines.scaler(*ADD)["data"]["run"]
    uploads = sum(event["kind"] != "step-done" for event in machines.events(run))
    verbs = [request.verb for request in machines.kube.requests if is_of_journal(request)]
    # The record of what was applied is read for the plan, and updated around the join and before a journal is deleted.
    record = ["get", "update"]
    assert verbs == ["list", "get", *record, "create", *["update"] * (uploads - 1), *record, "delete", *record]
    assert len(machines.shared_runs()) == 50


@pytest.mark.usefixtures("three_kept")
def test_an_unfinished_run_and_those_that_it_needs_outlast_newer_ones(machines: Controllers) -> None:
    killed = machines.kill(before("kubelet_joined"), "add-node", "n1", "n2")
    machines.take_over("second")
    half = machines.scaler(*ADD)["data"]["run"]
    newest = finished_runs(machines, 5)[-3:]
    assert machines.shared_runs() == [killed, half, *newest]
    machines.use("third", pull=True)
    assert [(each["run"], each["half_way"]) for each in machines.runs("--unfinished")] == [(killed, ["n2"])]
    last = machines.scaler("runs", "resume", "--yes")["data"]["run"]
    assert machines.shared_runs() == [*newest[1:], last]


@pytest.mark.usefixtures("three_kept")
def test_a_machine_that_was_off_for_long_knows_that_its_run_was_finished(machines: Controllers) -> None:
    killed = machines.kill(before("kubelet_joined"), "add-node", "n1")
    machines.take_over("second")
    machines.scaler("runs", "resume", "--yes")
    finished_runs(machines, 3)
    machines.use("first")
    assert killed not in machines.shared_runs()
    assert (machines.runs()[-1]["run"], machines.runs("--unfinished")) == (killed, [])


def test_a_run_whose_secret_was_deleted_stays_unfinished_on_its_machine(machines: Controllers) -> None:
    killed = machines.kill(before("kubelet_joined"), "add-node", "n1")
    del machines.kube.objects["Secret", "kube-system", f"scaler-run-{killed}"]
    assert [each["run"] for each in machines.runs("--unfinished")] == [killed]


def test_a_pruned_run_is_not_downloaded_again(machines: Controllers) -> None:
    names = finished_runs(machines, 3)
    for name in ("first", "second"):
        machines.use(name)
        assert len(machines.runs()) == 3
        machines.scaler("runs", "prune", "--keep", "1", "--yes")
        assert [each["run"] for each in machines.runs()] == names[-1:]


@pytest.mark.parametrize("verbs", [{"list", "create", "update"}, {"create"}, {"update"}])
def test_without_permission_it_warns_once_and_works_locally(machines: Controllers, verbs: set[str]) -> None:
    machines.kube.refuse = lambda request: "RBAC says no" if is_of_journal(request) and request.verb in verbs else None
    data = machines.scaler(*ADD)["data"]
    assert (data["added"], [each for each in data["warnings"] if "RBAC says no" in each][1:]) == (["n1"], [])
    assert "RBAC says no" in data["warnings"][0]
    denied = [request for request in machines.kube.requests if is_of_journal(request) and request.verb in verbs]
    assert sum(request.name != "scaler-applied" for request in denied) == 1
    assert (machines.shared_runs(), [each["status"] for each in machines.runs()]) == ([], ["done"])


def test_runs_are_listed_from_this_machine_while_the_api_is_down(machines: Controllers) -> None:
    run = machines.scaler(*ADD)["data"]["run"]
    machines.kube.down = TIMEOUT
    data = machines.scaler("runs", "list")["data"]
    assert ([each["run"] for each in data["runs"]], len(data["warnings"])) == ([run], 1)
    assert machines.scaler("runs", "list", "--local")["data"]["warnings"] == []


def about_journals(data: dict[str, Any]) -> list[str]:
    return [warning for warning in data["warnings"] if "other machines" in warning]


def test_a_restart_of_the_only_api_server_costs_no_event(machines: Controllers) -> None:
    def restart(event: Event) -> None:
        if event.step == "worker_installed":
            machines.kube.down = "" if event.kind == "step-intent" else machines.kube.down
        elif (event.kind, event.step) == ("step-done", "credentials_issued"):
            machines.kube.down = "connection refused"
            machines.fakes.clock.sleep(30)

    with machines.observing(restart):
        data = machines.scaler(*ADD)["data"]
    assert (about_journals(data), len(machines.events(data["run"]))) == ([], history.runs("prod")[-1].count)


def test_a_run_stops_when_its_lease_expires_and_its_end_is_uploaded_later(machines: Controllers) -> None:
    def outage(event: Event) -> None:
        if (event.kind, event.step) == ("step-done", "credentials_issued"):
            machines.kube.down = TIMEOUT
            machines.fakes.clock.sleep(61)

    with machines.observing(outage):
        machines.scaler(*ADD, exit_code=LockedError.exit_code)
    machines.kube.down = ""
    (run,) = machines.shared_runs()
    assert (machines.fakes.playbooks.hosts, machines.events(run)[-1]["kind"]) == ({}, "step-fact")
    assert [each["status"] for each in machines.runs()] == ["failed"]
    machines.scaler("add-node", "n2", "--yes")
    assert machines.events(run)[-1]["kind"] == "run-ended"


def test_a_run_whose_lease_was_taken_adds_no_member(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    plane = FakeControlPlane(tmp_path, "m3", masters=2)
    machines = Controllers(tmp_path, monkeypatch, plane.session)

    def take(event: Event) -> None:
        if before("learner_added")(event):
            machines.fakes.clock.sleep(130)
            machines.kube.of("Lease")["scaler"]["spec"]["holderIdentity"] = "other@laptop/1/run"
            machines.kube.of("Lease")["scaler"]["metadata"]["resourceVersion"] = "0"

    with machines.observing(take):
        machines.scaler("add-master", "m3", "--yes", exit_code=LockedError.exit_code)
    assert plane.etcd.learners == []
    machines.use("second")
    assert [(each["status"], each["half_way"]) for each in machines.runs()] == [("failed", ["m3"])]


@pytest.mark.parametrize("fault", ["deleted", "edited", "500"])
def test_the_next_upload_repairs_the_secret(machines: Controllers, fault: str) -> None:
    def damage(event: Event) -> None:
        machines.kube.refuse = lambda _: None
        if (event.kind, event.step) != ("step-done", "worker_installed"):
            return
        if fault == "deleted":
            del machines.kube.objects["Secret", "kube-system", f"scaler-run-{event.run}"]
        elif fault == "edited":
            machines.overwrite(event.run, b"")
        else:
            machines.kube.refuse = lambda _: Status(500, "InternalError", "KMS is down")

    with machines.observing(damage):
        run = machines.scaler(*ADD)["data"]["run"]
    assert len(machines.events(run)) == history.runs("prod")[-1].count


def test_the_run_of_an_older_release_is_uploaded_with_the_run_that_resumes_it(machines: Controllers) -> None:
    old = machines.kill(before("kubelet_joined"), "add-node", "n1")
    del machines.kube.objects["Secret", "kube-system", f"scaler-run-{old}"]
    shutil.rmtree(machines.state / "shared")
    new = machines.kill(before("nodes_registered"), "runs", "resume")
    machines.take_over("second")
    assert machines.scaler("runs", "rollback", new, "--yes")["data"]["taken_back"] == ["n1"]
    assert (machines.fakes.playbooks.hosts, machines.kube.tokens()) == ({}, set())


def test_init_uploads_once_the_api_answers(machines: Controllers, monkeypatch: pytest.MonkeyPatch) -> None:
    live, seen = machines.connect(), {}
    steps = ("pki_made", "master_installed", "api_answers", "cluster_objects")
    for step in steps:
        monkeypatch.setattr(type(find_step(step)), "apply", lambda *_: {})

    class Observer:
        def on_event(self, event: Event) -> None:
            if event.kind == "step-intent":
                seen[event.step] = bool(machines.kube.requests)

    plan = context.plan(live.cluster.masters, *steps, change="init", adds_to="masters", without_api=True)
    run = host_plans.run(live, plan, [Observer()]).run
    assert seen == {step: step == "cluster_objects" for step in steps}
    machines.use("second")
    assert [(each["run"], each["change"], each["status"]) for each in machines.runs()] == [(run, "init", "done")]


def test_no_variable_key_or_token_is_uploaded(machines: Controllers, monkeypatch: pytest.MonkeyPatch) -> None:
    live = machines.connect()
    variables = {"kubelet_environment": ["VAULT_TOKEN=plain-words"], "containerd_proxy": "http://me:hunter22@proxy"}
    host = live.cluster.standby[0].model_copy(update={"variables": variables})
    output = "cannot use plain-words or hunter22\nabcdef.0123456789abcdef\n-----BEGIN PRIVATE KEY-----\nMIIE"
    monkeypatch.setattr(type(find_step("worker_installed")), "apply", lambda *_: {"n1": output})
    run = host_plans.run(
        live, context.plan([host], "nodes_registered", "credentials_issued", "worker_installed"), []
    ).run
    (token,) = [each["stringData"]["token-secret"] for each in machines.kube.ever if "stringData" in each]
    stored = json.dumps([machines.secret(run)["metadata"], machines.events(run)])
    assert "cannot use" in stored
    assert [each for each in (token, "plain-words", "hunter22", "0123456789abcdef", "MIIE") if each in stored] == []
    assert history.runs("prod")[-1].failed == {"n1": "cannot use *** or ***\nabcdef.***\n***"}


def test_a_run_in_which_200_hosts_fail_with_different_long_messages_fits() -> None:
    hosts = [context.host(f"worker-{n}.dc1.example.com", n + 1) for n in range(200)]
    names, noise = tuple(host.name for host in hosts), random.Random(1)  # noqa: S311 - no secret
    steps = ("nodes_registered", "credentials_issued", "worker_installed", "kubelet_joined", "join_verified")
    common = {"at": BEGIN, "run": "r"}
    events = [Event(kind="run-started", hosts=names, data=context.plan(hosts, *steps).to_json(), **common)]
    for name in names:
        events += [Event(kind="undo-intent", step=step, hosts=(name,), **common) for step in steps]
        for kind in ("host-failed", "host-left"):
            message = " ".join(base64.b32encode(noise.randbytes(10)).decode() for _ in range(300))
            events.append(Event(kind=kind, hosts=(name,), message=message, **common))
    kube = FakeKube(FakeClock())
    content = b"".join(map(Filter().line, events))
    journals.write(kube, journals.Upload("r", content, JournalSummary(order=BEGIN)), previous=None)
    assert journals.read_content(kube, kube.of("Secret")["scaler-run-r"], 16 << 20).count(b"\n") == len(events)


def test_a_journal_above_the_limit_does_not_stop_its_run(
    machines: Controllers, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(journals, "MAX_PACKED_BYTES", 560)
    data = machines.scaler(*ADD)["data"]
    assert (data["added"], len(about_journals(data)), machines.shared_runs()) == (["n1"], 1, [])
