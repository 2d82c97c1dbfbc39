"""Each migration of state, on an example that a release wrote."""

from __future__ import annotations

import json
import shutil
from typing import TYPE_CHECKING, Any

import pytest

from scaler.app.applied.review import InventoryReview
from scaler.cloud import rebalancing
from scaler.engine import history
from scaler.engine.journal import runs_dir
from scaler.engine.shared.origin import read_origin
from scaler.jobs import history as job_history
from scaler.plan.pods import Fate
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.controllers import Controllers
from tests.fakes.managed import Managed, RebalancingPools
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


@pytest.mark.parametrize("has_journal", [True, False])
def test_an_edit_in_place_is_recognized_on_the_machine_that_has_the_journal(
    machines: Controllers, *, has_journal: bool
) -> None:
    machines.kube.add_node("n1")
    store_secrets(machines, EXAMPLES / "add-node")
    (run,) = machines.shared_runs()
    # The example was recorded in another directory.
    annotations = machines.secret(run)["metadata"]["annotations"]
    summary = json.loads(annotations["scaler.dev/summary"])
    summary["origin"]["path_digest"] = read_origin(machines.connect().cluster).path_digest
    annotations["scaler.dev/summary"] = json.dumps(summary)
    if has_journal:
        shutil.copytree(EXAMPLES / "add-node/runs", machines.state / "runs")

    session = machines.connect()
    session.begin_planning()

    assert InventoryReview(session).lacks_hosts == ([] if has_journal else [naming(run, "n1")])
