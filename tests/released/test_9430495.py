"""What release 9430495 stored opens whole.

The cluster ``bar-plane`` ran on lab hosts. The other journals are from runs on the fakes.
"""

from __future__ import annotations

import json
import shutil
from typing import TYPE_CHECKING

import pytest
import yaml

from scaler.control_plane.etcd import snapshot_files
from scaler.engine import history
from scaler.inventory import reading
from tests.released.journals import assert_read_whole
from tests.released.shape import RELEASES, contains

if TYPE_CHECKING:
    from pathlib import Path


RELEASE = RELEASES / "9430495"
INVENTORY = RELEASE / "inventories" / "bar-plane"
JOURNALS = sorted(RELEASE.glob("state/*/runs/*.jsonl"))
RECORDS = sorted(RELEASE.glob("state/*/snapshots/*.db.json"))


@pytest.mark.parametrize("path", JOURNALS, ids=lambda path: path.stem)
def test_a_journal_is_read_whole(path: Path) -> None:
    assert_read_whole(history.read(path), path.read_bytes())


def test_an_abandoned_run_is_not_unfinished(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(shutil.copytree(RELEASE / "state", tmp_path / "state")))
    runs = history.runs("prod")
    (failed,) = [run for run in runs if run.status != "done"]
    assert history.unfinished([failed]) == [failed]
    assert history.unfinished(runs) == []


@pytest.mark.parametrize("path", RECORDS, ids=lambda path: path.stem)
def test_the_record_of_a_snapshot_is_read_whole(path: Path) -> None:
    record = snapshot_files.read_record(path.with_suffix(""))
    assert record
    assert contains(record.model_dump(mode="json"), json.loads(path.read_text()))


@pytest.mark.ansible
def test_the_inventory_is_read_whole() -> None:
    cluster = reading.read(INVENTORY)
    addresses = {name: f"10.213.0.{number}" for number, name in enumerate(("m1", "m2", "m3", "n1", "n2"), 2)}
    assert {name: host.address for name, host in cluster.hosts().items()} == addresses
    assert [host.name for host in cluster.loadbalancers] == ["m1", "m2", "m3"]
    written = yaml.safe_load((INVENTORY / "group_vars" / "all.yml").read_text())
    read = {**cluster.workers[0].variables, **cluster.settings.model_dump(mode="json")}
    expected = {name: value for name, value in written.items() if not name.startswith("ansible_")}
    assert {name: read.get(name) for name, value in expected.items() if not contains(read, {name: value})} == {}
