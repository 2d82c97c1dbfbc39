"""A renewal and a move of the endpoint that 801aff39 left unfinished are found, continued and rolled back.

On the hosts, the release was killed after it had edited the files, and before it recorded them as its own.
"""

from __future__ import annotations

import json
import shutil
from typing import TYPE_CHECKING, Any

import pytest
from scaler_edits import Written  # type: ignore[import-not-found]

from scaler.host.change import endpoint, kept_files, renewal
from scaler.host.common import digest
from scaler.host.read import certificates
from scaler.host.read.endpoint import read_files
from tests.released.shape import RELEASES

if TYPE_CHECKING:
    from pathlib import Path

RENEWAL_RUN = "20260301-020005-000c"
MOVE_RUN = "20260301-020005-000d"
RECORDS = {"renewal": "var/lib/scaler", "endpoint": "var/lib/scaler", "controller": "state/prod"}


class Machine:
    """A copy of one example."""

    def __init__(self, name: str, directory: Path) -> None:
        self.root = shutil.copytree(RELEASES / "801aff39/records" / name, directory / name)
        self.records = self.root / RECORDS[name]
        for path in self.records.iterdir():
            path.write_text(path.read_text().replace("/ROOT", str(self.root)))

    def tree(self) -> dict[Path, bytes]:
        return {path: path.read_bytes() for path in self.root.rglob("*") if path.is_file()}

    def changes(self, name: str) -> Any:
        return json.loads((self.records / name).read_text())["changes"]

    def fingerprints(self, changes: Any) -> set[str]:
        texts = [certificates.text_of(change["path"]) for change in changes]
        return {certificates.fingerprint(block) for text in texts for block in certificates.certificates_in(text)}

    def must_be_finished(self) -> None:
        """Check that no record is left, and that scaler knows its files and its CA."""
        assert {path.name for path in self.records.glob("*")} <= {"worker.json", "written"}
        written = Written(self.records)
        assert [name for name in written.files if written.is_edited(name)] == []
        for receipt in self.records.glob("worker.json"):
            assert json.loads(receipt.read_text())["claim"]["ca"] == digest(f"{self.root}/etc/kubernetes/pki/ca.crt")


@pytest.mark.parametrize("name", ["renewal", "controller"])
def test_a_renewal_is_found_without_a_change_and_rolled_back(tmp_path: Path, name: str) -> None:
    machine = Machine(name, tmp_path)
    records, changes, before = str(machine.records), machine.changes("renewal"), machine.tree()
    old, new = (certificates.fingerprint(changes[0][side]) for side in ("old", "new"))
    found = certificates.read_files({}, [], records)
    assert (found["unfinished"], set(found["renewed"]), machine.tree()) == (True, {old, new}, before)
    assert renewal.restore([RENEWAL_RUN], changes[0]["ends"], records)["expired"]
    assert machine.tree() == before

    assert renewal.restore([RENEWAL_RUN], 0, records) == {"expired": []}
    renewal.forget([RENEWAL_RUN], records)

    assert machine.fingerprints(changes) == {old}
    machine.must_be_finished()


@pytest.mark.parametrize("name", ["renewal", "controller"])
@pytest.mark.parametrize("side", ["old", "new"], ids=["rolled back", "finished"])
def test_a_renewal_is_resumed(tmp_path: Path, name: str, side: str) -> None:
    machine = Machine(name, tmp_path)
    records, changes = str(machine.records), machine.changes("renewal")

    renewal.replace("resumed", [], {}, records)
    assert not (machine.records / "renewal").exists()
    if side == "old":
        renewal.restore(["resumed", RENEWAL_RUN], 0, records)
    renewal.forget(None, records)

    assert machine.fingerprints(changes) == {certificates.fingerprint(changes[0][side])}
    machine.must_be_finished()


@pytest.mark.parametrize("side", ["old", "new"], ids=["rolled back", "finished"])
def test_a_move_is_found_without_a_change_and_continued(tmp_path: Path, side: str) -> None:
    machine = Machine("endpoint", tmp_path)
    records, (change,), before = str(machine.records), machine.changes("endpoint"), machine.tree()
    found = read_files({}, records)
    assert (found["unfinished"], found["pending"], machine.tree()) == (True, ["kubelet"], before)

    if side == "old":
        endpoint.revert([MOVE_RUN], "server", records)
    else:
        endpoint.edit("resumed", [], records)
    assert read_files({}, records)["pending"] == ["kubelet"]
    endpoint.clear_pending(records)
    endpoint.forget(records)

    assert change[side] in certificates.text_of(change["path"])
    machine.must_be_finished()


def test_a_kill_during_the_migration_does_not_bring_the_old_record_back(tmp_path: Path) -> None:
    machine = Machine("endpoint", tmp_path)
    old_record = (machine.records / "endpoint").read_bytes()
    endpoint.clear_pending(str(machine.records))
    (machine.records / "endpoint").write_bytes(old_record)

    assert read_files({}, str(machine.records))["pending"] == []
    endpoint.forget(str(machine.records))
    machine.must_be_finished()


@pytest.mark.parametrize("name", ["renewal", "endpoint"])
def test_a_reset_deletes_the_old_record(tmp_path: Path, name: str) -> None:
    machine = Machine(name, tmp_path)
    kept_files.forget_host_with(str(machine.records / "worker.json"))
    assert not (machine.records / name).exists()
