from __future__ import annotations

import errno
import os
from typing import TYPE_CHECKING

import pytest

from scaler.clients.ssh import host_files
from scaler.errors import StepError
from scaler.host.change import files, written
from scaler.host.common import RECORDS, digest
from scaler.host.read.records import written_entries
from tests.unit.host.sandbox import HOST, Sandbox

if TYPE_CHECKING:
    from pathlib import Path

as_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


def test_a_full_disk_names_the_file_and_keeps_its_old_content(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(_descriptor: int) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    path = tmp_path / "config"
    path.write_text("old")
    monkeypatch.setattr(os, "fsync", refuse)
    with pytest.raises(OSError, match="No space") as failure:
        files.write(str(path), b"new")
    assert (failure.value.filename, path.read_text(), list(tmp_path.glob(".config*"))) == (str(path), "old", [])


@as_root
def test_a_replaced_file_keeps_its_attributes_and_its_symlink(tmp_path: Path) -> None:
    sandbox = Sandbox(tmp_path, RECORDS)
    path = sandbox.write("etc/config", "old")
    path.chmod(0o640)
    os.chown(path, 12, 34)
    try:
        os.setxattr(path, "user.label", b"kept")
    except OSError:
        pytest.skip("the file system has no extended attributes")
    (tmp_path / "link").symlink_to(path)
    host_files.replace(sandbox.ssh, HOST, host_files.TextChange(str(tmp_path / "link"), "old", "\xff\r\n"))
    status = path.stat()
    assert (status.st_uid, status.st_gid, status.st_mode & 0o777) == (12, 34, 0o640)
    assert (path.read_bytes(), os.getxattr(path, "user.label")) == (b"\xff\r\n", b"kept")


@as_root
def test_only_the_check_sees_the_new_text_at_the_path(tmp_path: Path) -> None:
    sandbox = Sandbox(tmp_path, RECORDS)
    path = sandbox.write("etc/config", "old")
    change = host_files.TextChange(str(path), "old", "new")
    host_files.validate(sandbox.ssh, HOST, change, ["grep", "new", str(path)])
    with pytest.raises(StepError, match="stays as it was"):
        host_files.replace(sandbox.ssh, HOST, change, check=["grep", "old", str(path)])
    assert (path.read_text(), list(path.parent.iterdir())) == ("old", [path])


@pytest.mark.parametrize("text", ["as written", "edited by hand"])
def test_only_an_unedited_file_is_recorded_also_after_a_hangup(tmp_path: Path, text: str) -> None:
    sandbox = Sandbox(tmp_path, RECORDS)
    records = f"{tmp_path}{RECORDS}"
    path = str(sandbox.write("etc/config", "as written"))
    entry = {"sha256": digest(path), "secret": False}
    written.store({path: entry, "/same/content": entry}, records)
    sandbox.write("etc/config", text)
    for _ in range(2):
        change = host_files.TextChange(path, text, "new")
        host_files.replace(sandbox.ssh, HOST, change, reload=["sh", "-c", "kill -HUP $PPID"])
    expected = {**entry, "sha256": digest(path)} if text == "as written" else entry
    assert written_entries(records) == {path: expected, "/same/content": entry}


def test_installing_a_program_and_removing_a_directory_can_be_repeated(tmp_path: Path) -> None:
    sandbox = Sandbox(tmp_path)
    source = sandbox.write("sent/etcdutl", "program")
    target = tmp_path / "etcdutl"
    for _ in range(2):
        sandbox.change("files.install_program", source=str(source), target=str(target))
        sandbox.change("files.remove_directory", path=str(source.parent))
    assert (target.read_text(), target.stat().st_mode & 0o777, source.parent.exists()) == ("program", 0o755, False)
