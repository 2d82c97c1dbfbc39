"""What the release wrote on hosts is understood, so that its hosts can be changed and reset."""

from __future__ import annotations

import base64
import importlib
import json
import os
from pathlib import Path
from typing import Any

import pytest

from scaler.host.change import written as written_record
from scaler.host.common import digest
from scaler.host.read import records, settings
from scaler.migrations.on_hosts import manifest_links
from tests.golden.modules import call
from tests.released.shape import RELEASES

RECEIPTS = sorted((RELEASES / "b388adc" / "hosts").glob("*.json"))


@pytest.mark.parametrize("receipt", RECEIPTS, ids=lambda path: path.stem)
def test_a_receipt_names_the_files_to_remove(
    receipt: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    module = importlib.import_module("scaler_bundle")
    monkeypatch.setattr(module, "RUNNING", tmp_path)
    # No path of this machine, whatever the module does.
    own = tmp_path / receipt.name
    own.write_text(receipt.read_text().replace('"/', f'"{tmp_path}/'))
    written = json.loads(own.read_text())
    args = {"state": "absent", "receipt": str(own), "claim": written["claim"], "operation": "test"}
    call(module, args, check_mode=True)
    answer: dict[str, Any] = json.loads(capsys.readouterr().out)
    assert (answer["changed"], answer["changed_files"]) == (True, sorted(written["files"]))


def test_a_host_without_digests_shows_its_edits_before_and_after_it_gets_them(tmp_path: Path) -> None:
    text = (RELEASES / "b388adc/hosts/worker.json").read_text().replace('"/', f'"{tmp_path}/')
    paths = list(json.loads(text)["files"])
    for path in map(Path, paths):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("from scaler")
    receipt = tmp_path / "worker.json"
    receipt.write_text(text)
    Path(paths[0]).write_text("by hand")
    os.utime(paths[0], (0, receipt.stat().st_mtime + 1))

    def edited() -> list[str]:
        files = settings.read_files(paths, str(tmp_path))["files"]
        return [path for path in paths if files[path].get("edited")]

    assert (edited(), (tmp_path / "written").exists()) == (paths[:1], False)
    written_record.store_all(str(tmp_path))
    # Times count no longer.
    os.utime(receipt, (0, 0))
    assert edited() == paths[:1]
    Path(paths[1]).write_text("by hand")
    assert edited() == paths[:2]


class LinkedMaster:
    """A master with the scheduler's unit as 4fe46c8 has rendered it, and with the link that the unit has made."""

    def __init__(self, root: Path) -> None:
        self.records = str(root)
        self.unit, self.link = root / "kube-scheduler.service", root / "kube-scheduler.manifest"
        self.unit.write_bytes((RELEASES / "4fe46c8/master/kube-scheduler.service").read_bytes())
        self.link.hardlink_to(self.unit)
        (root / "master.json").write_text(json.dumps({"files": {str(self.unit): None}}))
        entry = {"sha256": digest(str(self.unit)), "text": base64.b64encode(self.unit.read_bytes()).decode()}
        written_record.store({str(self.unit): entry}, self.records)
        self.systemctl: list[str] = []

    @property
    def is_edited(self) -> bool:
        return not records.unedited_names(str(self.unit), self.records)


@pytest.fixture
def master(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> LinkedMaster:
    master = LinkedMaster(tmp_path)
    monkeypatch.setattr(manifest_links, "MANIFESTS", str(tmp_path))
    monkeypatch.setattr(manifest_links, "UNITS", str(tmp_path))
    monkeypatch.setattr(manifest_links, "systemctl", master.systemctl.append)
    return master


@pytest.mark.parametrize("by_hand", ["", "# mine\n"])
def test_a_hard_link_and_its_lines_are_deleted_once(master: LinkedMaster, by_hand: str) -> None:
    lines = master.unit.read_text().splitlines(keepends=True)
    with master.unit.open("a") as file:
        file.write(by_hand)
    for _ in range(2):
        manifest_links.delete(master.records)
    kept = [line for line in lines if "manifest" not in line and "hard link" not in line]
    assert (master.unit.read_text(), len(lines) - len(kept)) == ("".join(kept) + by_hand, 3)
    assert (master.link.exists(), master.is_edited, master.systemctl) == (False, bool(by_hand), ["daemon-reload"])


def test_a_real_manifest_stays(master: LinkedMaster) -> None:
    master.link.unlink()
    master.link.write_text("kind: Pod\n")
    manifest_links.delete(master.records)
    assert master.link.read_text() == "kind: Pod\n"


def test_the_units_of_an_unfinished_apply_stay(master: LinkedMaster, tmp_path: Path) -> None:
    before = master.unit.read_text()
    (tmp_path / "master.kept/apply-apiserver").mkdir(parents=True)
    (tmp_path / "master.kept/apply-apiserver/record").write_text("{}")
    manifest_links.delete(master.records)
    assert (master.link.exists(), master.unit.read_text(), master.is_edited) == (False, before, False)
