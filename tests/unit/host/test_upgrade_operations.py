"""Previous files are kept and restored, with real files."""

from __future__ import annotations

import errno
import hashlib
import json
import os
from typing import TYPE_CHECKING, Any

import pytest

from scaler.host.change import settings
from scaler.host.common import digest
from scaler.host.read.upgrade import installed

if TYPE_CHECKING:
    from pathlib import Path


class Installation:
    """An etcd that scaler installed on a master; etcdutl comes with the new version."""

    def __init__(self, root: Path) -> None:
        self.records, self.binary, self.added = root / "records", root / "bin" / "etcd", root / "bin" / "etcdutl"
        self.records.mkdir()
        self.binary.parent.mkdir()
        self.files = {"etcd": [str(self.binary), str(self.added)]}
        self.install(self.binary, "old")
        (self.records / "master.json").write_text(json.dumps({"files": dict.fromkeys(self.files["etcd"])}))

    def install(self, path: Path, content: str) -> None:
        """Replace a file and its record, as the playbook does."""
        new = path.resolve().with_suffix(".new")
        new.write_text(content)
        new.chmod(0o755)
        new.replace(path.resolve())
        record = self.records / "written"
        files = json.loads(record.read_text())["files"] if record.exists() else {}
        record.write_text(json.dumps({"version": 1, "files": files | {str(path): {"sha256": digest(str(path))}}}))

    def keep(self, version: str) -> None:
        paths = self.files["etcd"]
        kept = settings.keep(
            change="upgrade",
            group="etcd",
            digests=dict.fromkeys(paths, hashlib.sha256(version.encode()).hexdigest()),
            units=["etcd.service"],
            versions=dict.fromkeys(paths, version),
            linked=paths,
            records=str(self.records),
        )
        assert kept == {"receipt": str(self.records / "master.json")}

    def upgrade(self, version: str) -> None:
        self.keep(version)
        self.install(self.binary, version)
        self.install(self.added, version)

    def restore(self) -> None:
        settings.restore("upgrade", "etcd", str(self.records))

    def read(self) -> dict[str, Any]:
        return installed.read(self.files | {"kubelet": []}, [str(self.records)], "echo cis", str(self.records))


@pytest.fixture
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Installation:
    units = [{"component": name} for name in ("etcd", "containerd")]
    monkeypatch.setattr(installed, "read_components", lambda: {"units": units, "machine": {"runc": "1.1.5"}})
    return Installation(tmp_path)


@pytest.mark.parametrize("place", ["one file system", "two file systems", "symlink"])
def test_the_previous_files_return_also_after_a_repeated_upgrade(
    host: Installation, monkeypatch: pytest.MonkeyPatch, place: str
) -> None:
    def refuse(*_: object) -> None:
        raise OSError(errno.EXDEV, os.strerror(errno.EXDEV))

    if place == "two file systems":
        monkeypatch.setattr(os, "link", refuse)
    elif place == "symlink":
        host.binary.symlink_to(host.binary.rename(host.records.parent / "etcd-3"))
    host.upgrade("3.6.1")
    host.upgrade("3.6.1")
    assert host.read()["unfinished"] == ["etcd"]
    host.restore()
    host.restore()
    assert (host.binary.read_text(), host.binary.stat().st_mode & 0o777) == ("old", 0o755)
    assert (list(host.binary.parent.iterdir()), host.binary.is_symlink()) == ([host.binary], place == "symlink")
    assert host.read()["edited"] == []


def test_a_program_is_kept_and_restored_without_a_copy(host: Installation) -> None:
    inode = host.binary.stat().st_ino
    host.upgrade("3.6.1")
    assert inode in {path.stat().st_ino for path in host.records.glob("master.kept/upgrade-etcd/*")}
    host.restore()
    assert host.binary.stat().st_ino == inode


def test_files_that_an_upgrade_to_another_version_has_kept_do_not_return(host: Installation) -> None:
    host.upgrade("3.6.1")
    host.upgrade("3.7.1")
    host.restore()
    assert (host.binary.read_text(), host.added.read_text()) == ("3.6.1", "3.6.1")


def test_nothing_is_left_or_restored_once_the_files_are_forgotten(host: Installation) -> None:
    host.upgrade("3.6.1")
    settings.forget("upgrade", "etcd", str(host.records))
    host.restore()
    assert {each.name for each in host.records.iterdir()} == {"master.json", "written"}
    assert (host.binary.read_text(), host.read()["unfinished"]) == ("3.6.1", [])


def test_a_file_that_was_changed_by_hand_still_counts_as_changed_after_its_return(host: Installation) -> None:
    host.binary.write_text("patched")
    assert (host.read()["edited"], host.read()["foreign"]) == ([str(host.binary)], ["kubelet"])
    host.upgrade("3.6.1")
    host.restore()
    assert (host.binary.read_text(), host.read()["edited"]) == ("patched", [str(host.binary)])


def test_a_file_of_a_release_without_records_gets_one_before_it_is_linked(host: Installation) -> None:
    (host.records / "written").unlink()
    host.keep("3.6.1")
    written = json.loads((host.records / "written").read_text())["files"]
    assert written == {str(host.binary): {"sha256": digest(str(host.binary))}}


def test_only_the_components_that_scaler_upgrades_on_the_host_are_reported(host: Installation) -> None:
    runc = host.binary.with_name("runc")
    host.install(runc, "#!/bin/sh\necho runc version 1.4.4\n")
    member = installed.read(host.files, [], "", str(host.records))["setup"]
    node = installed.read({"kubelet": [], "runc": [str(runc)]}, [], "", str(host.records))["setup"]
    assert member["units"] == [{"component": "etcd"}]
    assert node == {"units": [{"component": "containerd"}], "machine": {"runc": "1.4.4"}}
