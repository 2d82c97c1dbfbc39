from __future__ import annotations

import hashlib
import json
import os
import subprocess
import textwrap
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import pytest
from scaler_edits import Written  # type: ignore[import-not-found]

from scaler.clients.ssh import host_script
from scaler.host.change import renewal, units
from scaler.host.read.certificates import fingerprint
from scaler.pki.certificates import new_ca
from tests.fakes.context import host
from tests.fakes.ssh import ThisMachine

if TYPE_CHECKING:
    from pathlib import Path

OLD, NEW = (new_ca("kubernetes", datetime.now(UTC)).certificate.decode() for _ in range(2))
RENEWED = {fingerprint(OLD): {"pem": NEW, "ends": 100.0}}


def sha256(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


@pytest.mark.parametrize("form", ["{}", "# \xe4\n{}key\n", "crlf", "indented"])
def test_only_the_certificate_changes_and_a_restore_gives_the_same_bytes(tmp_path: Path, form: str) -> None:
    def content(pem: str) -> bytes:
        forms = {"crlf": pem.replace("\n", "\r\n"), "indented": "ca: |\n" + textwrap.indent(pem, "  ")}
        return forms.get(form, form.format(pem)).encode("latin-1")

    path, records = tmp_path / "ca.crt", str(tmp_path / "records")
    path.write_bytes(content(OLD))
    path.chmod(0o640)
    owner = (os.getuid() or 997, os.getgid() or 998)
    os.chown(path, *owner)
    request = {"run": "a", "paths": [str(path)], "renewed": RENEWED, "records": records}
    for _ in range(2):
        assert host_script.run_change(ThisMachine(()), host("m1", 1), "renewal.replace", request).err == ""
    found = path.stat()
    assert (path.read_bytes(), found.st_mode & 0o777, (found.st_uid, found.st_gid)) == (content(NEW), 0o640, owner)
    assert (renewal.restore(["b"], 0, records), path.read_bytes()) == ({"expired": []}, content(NEW))
    assert (renewal.restore(["a"], 100, records), path.read_bytes()) == ({"expired": [str(path)]}, content(NEW))
    assert (renewal.restore(["a"], 99, records), path.read_bytes()) == ({"expired": []}, content(OLD))
    renewal.forget(["a"], records)
    assert list(tmp_path.iterdir()) == [path]


@pytest.mark.parametrize("has_record", [True, False], ids=["today", "6564a39"])
def test_playbooks_know_a_renewed_file_as_their_own_and_an_edited_one_as_edited(
    tmp_path: Path, *, has_record: bool
) -> None:
    own, edited, receipt = tmp_path / "ca.crt", tmp_path / "edited.crt", tmp_path / "worker.json"
    own.write_text(OLD)
    receipt.write_text(json.dumps({"files": {str(own): None, str(edited): None}, "claim": {"ca": sha256(OLD)}}))
    if has_record:
        files = {str(path): {"sha256": sha256(OLD)} for path in (own, edited)}
        (tmp_path / "written").write_text(json.dumps({"version": 1, "files": files}))
    edited.write_text(f"# by hand\n{OLD}")
    os.utime(edited, (receipt.stat().st_mtime + 1,) * 2)

    def state() -> tuple[list[bool], str]:
        edits = [Written(tmp_path).is_edited(str(path)) for path in (own, edited)]
        return edits, json.loads(receipt.read_text())["claim"]["ca"]

    renewal.replace("a", [str(own), str(edited)], RENEWED, str(tmp_path))
    assert (state(), NEW in edited.read_text()) == (([False, True], sha256(NEW)), True)
    renewal.restore(["a"], 0, str(tmp_path))
    assert state() == ([False, True], sha256(OLD))


def test_a_process_that_delays_its_end_is_killed_and_a_failed_start_is_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process:
        # It waits for the end of the process, as systemd does.
        wait = f"while grep -qs cat /proc/{process.pid}/cmdline; do sleep 0.01; done; echo failed >&2; exit 1"
        script = f'#!/bin/sh\ncase "$1" in show) echo MainPID={process.pid};; restart) {wait};; esac\n'
        (tmp_path / "systemctl").write_text(script)
        (tmp_path / "systemctl").chmod(0o755)
        monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
        monkeypatch.setattr(units, "GRACE_SECONDS", 0)
        assert units.restart("kubelet", "kubelet.service") == {"error": "failed"}
        assert process.wait() == -9
