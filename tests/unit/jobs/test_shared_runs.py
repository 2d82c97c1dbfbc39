"""Jobs on a machine that has none of their earlier journals, and whose inventory is in git."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, cast

import pytest

from scaler.clients.local.scaler_process import JOB_VARIABLE
from scaler.jobs import service
from scaler.jobs.model import Jobs
from tests.fakes.controllers import Controllers, before
from tests.messages import naming
from tests.unit.jobs.results import Scaler

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.clients.local.scaler_process import Commands
    from scaler.jobs.history import JobRecord

SCALE = {"do": "scale", "workers": 3}


@pytest.fixture
def machines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Controllers:
    return Controllers.of_workers(tmp_path, monkeypatch, "n1", "n2")


@pytest.fixture
def killed(machines: Controllers, monkeypatch: pytest.MonkeyPatch) -> str:
    """Return a run for n1 and n2 that the job ``up`` has left on another machine."""
    monkeypatch.setenv(JOB_VARIABLE, "up")
    run = machines.kill(before("kubelet_joined"), "add-node", "n1", "n2")
    machines.take_over("second")
    return run


def run_job(machines: Controllers, name: str, job: dict[str, Any], *, commit: bool = False) -> JobRecord:
    jobs, clock = Jobs.model_validate({"jobs": {name: {"schedule": "0 8 * * *", **job}}}), machines.fakes.clock
    known = service.ClusterJobs("prod", machines.directory, jobs, inventory=machines.connect().cluster)
    return service.run(known, name, clock, cast("Commands", Scaler(clock)), lambda _: None, commit=commit)


@pytest.mark.parametrize(("key", "option"), [(True, False), (False, True), (False, False)])
def test_a_job_resumes_its_run_of_another_machine_and_commits_if_requested(
    machines: Controllers, killed: str, *, key: bool, option: bool
) -> None:
    record = run_job(machines, "up", {"action": SCALE, "commit": key}, commit=option)
    assert record.resumed == killed
    committing = [each.argv[0] for each in record.ran if "--commit" in each.argv]
    assert committing == (["runs", "scale"] if key or option else [])


def test_the_unfinished_run_of_another_machine_blocks_other_jobs(machines: Controllers, killed: str) -> None:
    record = run_job(machines, "down", {"action": {"do": "remove-node", "hosts": ["n1"]}})
    assert (record.exit_code, record.message) == (5, naming(killed))


@pytest.mark.parametrize(
    "job",
    [
        {"action": {"do": "certs", "renew": True}},
        {"action": {"do": "remove-node", "hosts": ["n1", "n2"]}},
        {"action": {"do": "add-node", "hosts": ["n1"]}},
        {"action": SCALE, "guards": {"max_change": 1}},
    ],
)
def test_a_job_does_not_resume_what_it_cannot_have_started(
    machines: Controllers, killed: str, job: dict[str, Any]
) -> None:
    record = run_job(machines, "up", job)
    assert (record.exit_code, record.message) == (5, naming(killed))
    assert [each.argv for each in record.ran if "--yes" in each.argv] == []
