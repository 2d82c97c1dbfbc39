"""A job applies +2 and -2 as the command line does, and once."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import TYPE_CHECKING, cast

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.clients.local.scaler_process import JOB_VARIABLE, CommandResult, Commands, envelope
from scaler.engine.lease import Lease
from scaler.errors import LockedError
from scaler.jobs import service
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.controllers import Controllers, PowerCutError, before
from tests.fakes.managed import Managed
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from pathlib import Path

    from scaler.clients.clock import Clock
    from scaler.jobs.history import JobRecord

RETRY = "on_failure: {retry: 2, after: 1m}"


@dataclass
class Job:
    """Runs the job ``size`` and its commands in this process; ``after_first`` follows its first change."""

    directory: Path
    clock: Clock
    after_first: Callable[[], object] | None = None

    def __call__(self, size: str, more: str = "") -> JobRecord:
        text = f"jobs:\n  size:\n    schedule: daily\n    action: {{do: scale, {size}}}\n    {more}\n"
        (self.directory / "jobs.yaml").write_text(text)
        self.clock.sleep(1)
        return service.run(service.read(str(self.directory)), "size", self.clock, cast("Commands", self), print)

    def run(self, argv: Sequence[str], *, seconds: float) -> CommandResult:
        del seconds
        self.clock.sleep(1)
        if argv[0] == "status":
            return CommandResult(0)
        done = CliRunner().invoke(app, argv, env={JOB_VARIABLE: "size"})
        if "--yes" in argv and (then := self.after_first):
            self.after_first = None
            then()
        return CommandResult(done.exit_code, envelope(done.stdout))


@pytest.fixture
def machines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Controllers:
    plane = FakeControlPlane(tmp_path, "w6", "w7", "w8", "w9", workers=5, balancers=1)
    plane.fakes.playbooks.programs["prefetch.yml"] = lambda *_: ""
    for name in plane.groups()["workers"]:
        plane.machines[name].files["/var/lib/scaler/worker.json"] = json.dumps({"claim": {"node": name}})
    return Controllers(tmp_path, monkeypatch, plane.session)


@pytest.fixture
def job(machines: Controllers) -> Job:
    return Job(machines.directory, machines.fakes.clock)


@pytest.fixture
def managed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Managed:
    found = Managed(tmp_path, monkeypatch)
    monkeypatch.setattr("scaler.cloud.session.CloudSession", lambda _: found)
    found.cloud.add("web", 5)
    return found


def workers(machines: Controllers) -> int:
    return len(machines.kube.of("Node").keys() - {"m1"})


def let_only_w6_join(machines: Controllers) -> None:
    for name in ("w7", "w8", "w9"):
        machines.fakes.playbooks.fails["worker_install.yml", name] = "disk full"


def kill() -> None:
    raise PowerCutError


@pytest.mark.parametrize(("size", "sizes"), [("+2", [7, 9]), ('"+2"', [7, 9]), ("-2", [3, 1]), ("-0", [5, 5])])
@pytest.mark.quick
def test_each_run_applies_the_number(machines: Controllers, job: Job, size: str, sizes: list[int]) -> None:
    for expected in sizes:
        assert (job(f"workers: {size}", "guards: {max_change: 2}").message, workers(machines)) == ("", expected)


@pytest.mark.long
def test_a_retry_adds_only_the_missing_worker(machines: Controllers, job: Job) -> None:
    let_only_w6_join(machines)
    job.after_first = machines.fakes.playbooks.fails.clear
    record = job("workers: +2", RETRY)
    assert (record.ran[0].exit_code, record.message, record.added, workers(machines)) == (2, "", ("w6", "w7"), 7)


def test_a_retry_removes_only_the_remaining_worker(machines: Controllers, job: Job) -> None:
    for name in ("w1", "w2", "w3", "w4"):
        machines.kube.add_pod(name, name, "")
    job.after_first = lambda: [machines.kube.objects.pop(("Pod", "default", name)) for name in ("w1", "w2")]
    record = job("workers: -2", RETRY)
    assert (record.ran[0].exit_code, record.message, workers(machines)) == (2, "", 3)


@pytest.mark.long
def test_a_retry_keeps_the_workers_that_a_person_added(machines: Controllers, job: Job) -> None:
    let_only_w6_join(machines)

    def add_by_hand() -> None:
        machines.fakes.playbooks.fails.clear()
        machines.scaler("add-node", "w8", "w9", "--yes")

    job.after_first = add_by_hand
    assert (job("workers: +2", RETRY).message, workers(machines)) == ("", 8)


@pytest.mark.long
@pytest.mark.parametrize("machine", ["first", "second"])
@pytest.mark.parametrize(("size", "step", "expected"), [("+2", "worker_installed", 7), ("-2", "nodes_drained", 3)])
def test_a_resumed_run_is_the_whole_change(
    machines: Controllers, job: Job, machine: str, size: str, step: str, expected: int
) -> None:
    with pytest.MonkeyPatch.context() as patched:
        patched.setenv(JOB_VARIABLE, "size")
        run = machines.kill(before(step), "scale", "--workers", size)
    machines.use("third")
    assert job(f"workers: {size}").result == "busy"
    machines.take_over(machine)
    record = job(f"workers: {size}")
    assert (record.message, record.resumed, workers(machines)) == ("", run, expected)


def test_a_job_is_refused_while_the_runs_of_other_machines_are_unknown(machines: Controllers, job: Job) -> None:
    machines.kube.down = "connection refused"
    record = job("workers: +2", RETRY)
    assert (record.result, record.ran) == ("refused", ())


@pytest.mark.long
def test_runs_resume_adds_only_the_planned_workers(machines: Controllers) -> None:
    let_only_w6_join(machines)
    run = machines.scaler("scale", "--workers", "+2", "--yes", exit_code=2)["data"]["run"]
    machines.fakes.playbooks.fails.clear()
    assert (machines.scaler("runs", "resume", run, "--yes")["data"]["added"], workers(machines)) == (["w9"], 7)


@pytest.mark.long
def test_a_job_that_was_killed_after_its_command_does_not_repeat_it(machines: Controllers, job: Job) -> None:
    job.after_first = kill
    with pytest.raises(PowerCutError):
        job("workers: +2")
    assert (job("workers: +2").message, workers(machines)) == ("", 7)
    assert (job("workers: +2").message, workers(machines)) == ("", 9)


@pytest.mark.long
def test_the_hint_after_a_partial_success_has_the_absolute_size(machines: Controllers) -> None:
    let_only_w6_join(machines)
    error = machines.scaler("scale", "--workers", "+2", "--yes", exit_code=2)["error"]
    assert error["hint"] == naming("scaler scale --workers 7 --cluster prod")


@pytest.mark.parametrize(("size", "expected"), [("+2", 7), ("-2", 3)])
@pytest.mark.parametrize("state", ["state", "other-machine"])
@pytest.mark.quick
def test_a_killed_job_changes_a_cloud_pool_once(
    managed: Managed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, state: str, size: str, expected: int
) -> None:
    job = Job(tmp_path, managed.clock)
    managed.cloud.after_write = kill
    with pytest.raises(PowerCutError):
        job(f"pool: web, to: {size}")
    managed.cloud.after_write = lambda: None
    managed.clock.sleep(100)
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / state))
    assert (job(f"pool: web, to: {size}").message, managed.layout()["web"][0]) == ("", expected)


@pytest.mark.parametrize("rollback", ["true", "false"])
def test_a_retry_after_insufficient_capacity_keeps_the_size(managed: Managed, tmp_path: Path, rollback: str) -> None:
    managed.cloud.capacity = 1
    job = Job(tmp_path, managed.clock, lambda: managed.cloud.refill("web"))
    record = job(f"pool: web, to: +2, rollback: {rollback}", RETRY)
    assert record.ran[0].exit_code
    assert (record.message, managed.layout()["web"][0]) == ("", 7)


def test_a_command_that_lost_the_lock_is_not_repeated_as_it_is(
    managed: Managed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def lost(_: Lease) -> None:
        if managed.cloud.writes:
            raise LockedError("the lease has expired")

    monkeypatch.setattr("scaler.cloud.recipes.removal.TERMINATED_AT_ONCE", 1)
    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(Lease, "must_hold", lost)
        record = Job(tmp_path, managed.clock, patched.undo)("pool: web, to: -2", RETRY)
    assert (record.ran[0].exit_code, record.message, managed.layout()["web"][0]) == (LockedError.exit_code, "", 3)
