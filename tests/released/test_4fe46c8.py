"""What release 4fe46c8 stored opens whole.

The cluster ``bar-days`` ran on lab hosts. The other journals are from runs on the fakes.
"""

from __future__ import annotations

import base64
import gzip
import json
import shutil
from typing import TYPE_CHECKING

import pytest
import yaml
from scaler_edits import Written  # type: ignore[import-not-found]

from scaler.engine import history
from scaler.engine.shared.download import ALL, download
from scaler.host.change import renewal
from scaler.inventory import reading
from scaler.nodes import last_certificates
from tests.fakes.clock import FakeClock
from tests.fakes.kube import FakeKube
from tests.released.journals import assert_read_whole
from tests.released.shape import RELEASES, contains

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Cluster


RELEASE = RELEASES / "4fe46c8"
INVENTORY = RELEASE / "inventories" / "bar-days"
JOURNALS = sorted(RELEASE.glob("state/*/runs/*.jsonl"))


@pytest.fixture
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    return shutil.copytree(RELEASE / "state", tmp_path / "state")


@pytest.fixture(scope="module")
def cluster() -> Cluster:
    return reading.read(INVENTORY)


@pytest.mark.parametrize("path", JOURNALS, ids=lambda path: path.stem)
def test_a_journal_is_read_whole(path: Path) -> None:
    assert_read_whole(history.read(path), path.read_bytes())


@pytest.mark.usefixtures("state")
def test_the_killed_runs_are_known_to_be_finished_by_later_ones() -> None:
    runs = history.runs("bar-days")
    assert [run.name for run in runs if run.status != "done"] == ["20261227-123215-1231", "20261227-123727-6796"]
    assert history.unfinished(runs) == []


def test_another_machine_reads_the_shared_journals_whole(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path))
    secrets = json.loads((RELEASE / "shared-journals.json").read_text())["items"]
    kube = FakeKube(FakeClock())
    kube.objects.update({("Secret", "kube-system", secret["metadata"]["name"]): secret for secret in secrets})
    assert download(kube, kube.clock, "bar-days", newest=ALL).error is None
    for run, secret in zip(history.runs("bar-days"), secrets, strict=True):
        assert_read_whole(run, gzip.decompress(base64.b64decode(secret["data"]["journal.jsonl.gz"])))


@pytest.mark.ansible
def test_the_inventory_is_read_whole(cluster: Cluster) -> None:
    addresses = {name: f"10.213.1.{number}" for number, name in enumerate(("lb1", "m1", "n1", "n2", "n3"), 2)}
    assert {name: host.address for name, host in cluster.hosts().items()} == addresses
    written = yaml.safe_load((INVENTORY / "group_vars" / "all.yml").read_text())
    worker = cluster.workers[0]
    assert worker.power
    read = {**worker.variables, **cluster.settings.model_dump(mode="json"), **worker.power.model_dump(mode="json")}
    expected = {name: value for name, value in written.items() if not name.startswith("ansible_")}
    # YAML reads an unquoted off as false.
    expected["standby_power"] = "off"
    assert {name: read.get(name) for name, value in expected.items() if not contains(read, {name: value})} == {}


@pytest.mark.ansible
def test_the_certificates_of_workers_are_read_whole(cluster: Cluster, state: Path) -> None:
    written = json.loads((state / "bar-days" / "worker-certificates.json").read_text())["certificates"]
    assert contains([each.model_dump(mode="json") for each in last_certificates.read(cluster)], written)


def test_an_unfinished_renewal_is_rolled_back_and_only_an_edited_file_counts_as_edited(tmp_path: Path) -> None:
    root = shutil.copytree(RELEASE / "host", tmp_path / "host")
    records, certificate = root / "var/lib/scaler", root / "etc/kubernetes/pki/ca.crt"
    for path in records.iterdir():
        path.write_text(path.read_text().replace('"/etc/', f'"{root}/etc/'))
    (change,) = json.loads((records / "renewal").read_text())["changes"]
    assert renewal.restore([change["run"]], change["ends"] - 1, str(records)) == {"expired": []}
    assert certificate.read_text().strip() == change["old"].strip()
    written = Written(records)
    edited = {name: written.is_edited(name) for name in written.files}
    assert edited == {str(certificate): False, f"{root}/etc/kubernetes/kubelet.env": True}
