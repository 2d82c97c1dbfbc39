"""Each migration of state, on an example that a release wrote."""

from __future__ import annotations

import base64
import gzip
import json
import shutil
from typing import TYPE_CHECKING, Any

import pytest

from scaler.cloud import rebalancing
from scaler.engine import history
from scaler.engine.journal import runs_dir
from scaler.jobs import history as job_history
from scaler.model.plans.pods import Fate
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.controllers import Controllers
from tests.fakes.managed import Managed, RebalancingPools
from tests.fakes.team import Team
from tests.messages import naming
from tests.released.shape import RELEASES
from tests.unit.cli.commands import invoke_cli

if TYPE_CHECKING:
    from pathlib import Path

EXAMPLES = RELEASES / "dd022f8" / "migrated"


@pytest.fixture
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    return tmp_path / "state" / "prod"


@pytest.fixture
def machines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Controllers:
    return Controllers.of_workers(tmp_path, monkeypatch, "n1", "n2")


def store_secrets(machines: Controllers, example: Path, prefix: str = "scaler-") -> None:
    for secret in json.loads((example / "secrets.json").read_text())["items"]:
        if secret["metadata"]["name"].startswith(prefix):
            machines.kube.objects["Secret", "kube-system", secret["metadata"]["name"]] = secret


def test_the_pods_of_a_drain_get_the_names_of_todays_fates() -> None:
    path = RELEASES / "b388adc/lab/state/demo/runs/20261218-021056-57c3.jsonl"
    run = history.read(path)
    assert {pod.fate for pod in run.must_be_understood().pods} == {Fate.moves}
    assert history.unfinished([run]) == []


def test_a_run_continues_the_killed_run_before_it_although_it_does_not_name_it(state: Path) -> None:
    shutil.copytree(RELEASES / "b388adc/state/prod", state)
    continued = {run.name: run.continues for run in history.runs("prod") if run.continues}
    assert continued == {"20261218-021254-c0ee": {"n2": ("20261218-021135-4c2a",)}}


def test_the_secrets_in_a_journal_are_not_shown(machines: Controllers) -> None:
    (journal,) = shutil.copytree(EXAMPLES / "secret/runs", machines.state / "runs").iterdir()
    assert "cannot use zqx_Flag" in journal.read_text()
    shown = invoke_cli("runs", "show", journal.stem, "--output", "json").output
    assert "cannot use ***" in shown
    assert "zqx_Flag" not in shown


def test_rebalancing_stays_suspended_until_a_later_run_lists_no_group(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    managed: Any = Managed(tmp_path, monkeypatch)
    managed.cloud = RebalancingPools(managed.api)
    shrink, growth = sorted((EXAMPLES / "rebalancing/runs").iterdir())
    runs_dir("prod").mkdir(parents=True)

    shutil.copy(shrink, runs_dir("prod"))
    assert rebalancing.left_suspended(managed) == ["eks-b25cf85b-7806-47ca-b483-bb16dd7adbdf"]
    shutil.copy(growth, runs_dir("prod"))
    assert rebalancing.left_suspended(managed) == []


def test_the_number_of_outdated_nodes_is_read_from_its_file_and_deleted_with_its_record(state: Path) -> None:
    directory = shutil.copytree(EXAMPLES / "outdated-nodes/jobs", state / "jobs") / "health"
    (record,) = job_history.records("prod", "health")
    assert record.to_json()["health"]["outdated_nodes"] == 1

    job_history.write(record.model_copy(update={"id": "next"}), keep=1)

    assert [path.name for path in directory.iterdir()] == ["next.json"]
    assert [each.health for each in job_history.records("prod", "health")] == [record.health]


@pytest.mark.parametrize(
    ("release", "secrets"), [("dd022f8", "scaler-run-"), ("801aff39", "scaler-run-"), ("801aff39", "scaler-applied")]
)
def test_an_inventory_without_an_added_load_balancer_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, release: str, secrets: str
) -> None:
    plane = FakeControlPlane(tmp_path, "lb3", "lb4", vip=True, installer="kubeasz")
    machines = Controllers(tmp_path, monkeypatch, plane.session)
    machines.scaler("add-loadbalancer", "lb3", "--yes")
    for name in machines.kube.of("Secret"):
        del machines.kube.objects["Secret", "kube-system", name]
    machines.use("second")
    machines.scaler("add-loadbalancer", "lb4", "--plan")

    store_secrets(machines, RELEASES / release / "migrated/add-loadbalancer", secrets)

    error = machines.scaler("add-loadbalancer", "lb4", "--plan", exit_code=3)["error"]
    assert error["message"] == naming("lb3", "loadbalancers")


def test_a_host_that_a_run_without_a_record_has_added_is_not_removed_unattended(machines: Controllers) -> None:
    machines.kube.add_node("n1")
    store_secrets(machines, EXAMPLES / "add-node")
    (run,) = machines.shared_runs()
    error = machines.scaler("add-node", "n2", "--yes", exit_code=3)["error"]
    assert error["message"] == naming(run, "n1")


def store_applied_record(team: Team, example: str) -> None:
    """Store a record of version 1, as if it had been written at the commit that is checked out."""
    secret = json.loads((RELEASES / "801aff39/migrated/applied" / f"{example}.json").read_text())
    record = json.loads(gzip.decompress(base64.b64decode(secret["data"]["applied.json.gz"])))
    record["inventories"][-1]["origin"]["commit"] = team.git("rev-parse", "HEAD").out.strip()
    secret["data"]["applied.json.gz"] = base64.b64encode(gzip.compress(json.dumps(record).encode())).decode()
    team.kube.objects["Secret", "kube-system", "scaler-applied"] = secret


def test_a_job_needs_the_commit_in_a_record_of_version_1(tmp_path, monkeypatch, httpserver):
    team = Team(tmp_path, monkeypatch, httpserver)
    team.commit()
    store_applied_record(team, "committed")
    team.use("timer")
    team.edit("kubelet_max_pods", 150)
    team.commit()
    assert team.job(exit_code=3)["error"]["message"] == naming("history lacks", "laptop")
    team.use("laptop")
    team.edit("kubelet_max_pods", 220)
    team.commit()
    team.job()
    assert team.kubelet() == 220


def test_uncommitted_edits_in_a_record_of_version_1_need_a_person(tmp_path, monkeypatch, httpserver):
    team = Team(tmp_path, monkeypatch, httpserver)
    store_applied_record(team, "uncommitted")
    team.edit("kubelet_max_pods", 220)
    team.commit()
    assert team.job(exit_code=3)["error"]["message"] == naming("no record")
