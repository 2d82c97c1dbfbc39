"""What release 6564a39 stored opens whole."""

from __future__ import annotations

import json
import shutil
from typing import TYPE_CHECKING

import pytest
import yaml

from scaler.install.reference import stored
from scaler.inventory import reading
from tests.released.conftest import scaler
from tests.released.shape import RELEASES, contains

if TYPE_CHECKING:
    from pathlib import Path

RELEASE = RELEASES / "6564a39"
ADOPTED = RELEASE / "inventories" / "adopted"
JOURNALS = sorted((RELEASE / "state" / "demo" / "runs").iterdir())

pytestmark = pytest.mark.ansible


@pytest.fixture(autouse=True)
def _places(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for variable, name in (("SCALER_STATE_DIR", "state"), ("SCALER_INVENTORIES", "inventories")):
        monkeypatch.setenv(variable, str(shutil.copytree(RELEASE / name, tmp_path / name)))


def test_an_adopted_inventory_and_its_worker_model_are_read_whole() -> None:
    cluster = reading.read(ADOPTED)
    assert {name: host.address for name, host in cluster.hosts().items()} == {
        "m1": "10.213.0.2",
        "n1": "10.213.0.3",
        "n2": "10.213.0.4",
    }
    written = yaml.safe_load((ADOPTED / "group_vars" / "all.yml").read_text())
    assert written.pop("worker_model") == "layout/worker"
    read = {**cluster.masters[0].variables, **cluster.settings.model_dump(mode="json")}
    assert contains(read, {name: value for name, value in written.items() if not name.startswith("ansible_")})
    assert cluster.settings.worker_model
    model = stored.read(cluster.settings.worker_model)
    assert contains(model.model_dump(mode="json"), yaml.safe_load((ADOPTED / "layout/worker/index.yml").read_text()))
    assert model.texts.keys() == model.files.keys()


def test_all_runs_are_listed_and_the_interrupted_one_is_unfinished() -> None:
    runs = scaler("runs", "list", cluster="demo")["data"]["runs"]
    assert sorted((run["run"], run["problem"]) for run in runs) == [(path.stem, "") for path in JOURNALS]
    unfinished = scaler("runs", "list", "--unfinished", cluster="demo")["data"]["runs"]
    assert JOURNALS[-1].stem in [run["run"] for run in unfinished]


def test_the_plan_of_each_run_is_shown_whole() -> None:
    for path in JOURNALS:
        steps = json.loads(path.read_bytes().partition(b"\n")[0])["data"]["steps"]
        shown = scaler("runs", "show", path.stem, cluster="demo")["data"]["plan"]["steps"]
        assert [(step["step"], step["hosts"]) for step in shown] == [(step["step"], step["hosts"]) for step in steps]


def test_the_records_of_all_jobs_are_read() -> None:
    records = scaler("job", "history", cluster="demo")["data"]["records"]
    assert sorted(record["job"] for record in records) == ["certificates", "etcd-snapshot", "morning-up"]
