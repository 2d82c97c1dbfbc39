"""Read scaler's files and records in a temporary directory."""

from __future__ import annotations

import json
import os
import time
from typing import TYPE_CHECKING

from scaler.host.change import written
from scaler.maintenance.settings.compare.facts import InstalledHost
from tests.unit.host.sandbox import Sandbox

if TYPE_CHECKING:
    from pathlib import Path


def read(sandbox: Sandbox) -> InstalledHost:
    records = sandbox.read("settings.read_records", records=str(sandbox.root / "records"))
    return InstalledHost(setup={"units": [], "machine": {}}, machine_id="", profile="cis", **records)


def install(sandbox: Sandbox, **texts: str) -> dict[str, str]:
    paths = {name: str(sandbox.write(name, text)) for name, text in texts.items()}
    sandbox.write("records/worker.json", json.dumps({"files": dict.fromkeys(paths.values())}))
    return paths


def test_edits_and_deletions_are_found_and_credentials_stay_on_the_host(tmp_path: Path) -> None:
    sandbox = Sandbox(tmp_path)
    paths = install(sandbox, edited="a", deleted="b", key="-----BEGIN EC PRIVATE KEY-----", login="kind: Config\n")
    records = str(tmp_path / "records")
    written.store({paths["edited"]: {"text": ""}, paths["deleted"]: {"text": ""}}, records)
    written.record_contents(paths.values(), records)
    sandbox.write("edited", "c").chmod(0o640)
    sandbox.write("records/worker.kept/upgrade-kube-proxy/record")
    (tmp_path / "deleted").unlink()
    host = read(sandbox)
    assert host.texts() == {paths["edited"]: "c", paths["deleted"]: "b"}
    assert [(file.last_text, file.mode) for file in host.files.values() if file.edited] == [("a", "0640")]
    assert host.upgrading == ("kube-proxy",)


def test_without_records_a_file_that_is_newer_than_the_receipt_is_edited(tmp_path: Path) -> None:
    sandbox = Sandbox(tmp_path)
    paths = install(sandbox, untouched="a", edited="b")
    os.utime(paths["edited"], (2**32, 2**32))
    assert [path for path, file in read(sandbox).files.items() if file.edited] == [paths["edited"]]


def test_an_edited_file_has_the_units_that_have_started_since(tmp_path: Path) -> None:
    sandbox = Sandbox(tmp_path)
    path = str(sandbox.write("edited"))
    os.utime(path, (0, time.time() - 5))
    units = [{"name": name} for name in ("earlier", "later", "stopped")]
    sandbox.write("records/worker.json", json.dumps({"files": {path: None}, "units": units}))
    written.store({path: {"sha256": "other"}}, str(tmp_path / "records"))
    now = time.monotonic_ns() // 1000
    shown = "printf 'ActiveState=%s\\nNeedDaemonReload=no\\nExecMainStartTimestampMonotonic=%s\\n'"
    sandbox.stand_in(
        "systemctl", f"*earlier) {shown} active 1;; *later) {shown} active {now};; *) {shown} failed {now};;"
    )
    assert read(sandbox).files[path].started_since == ("later",)
