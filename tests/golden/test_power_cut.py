"""What scaler has written survives a power cut, and what a cut has left is cleaned up."""

from __future__ import annotations

import base64
import hashlib
import json
import os
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.ansible import payload
from scaler.clients.local import files as local_files
from scaler.clients.local.places import CACHE_VARIABLE
from scaler.host import programs
from scaler.host.change import configuration, files, renewal, settings, units
from scaler.host.change.kept_files import KeptFiles
from scaler.host.change.node import kubelet
from scaler.host.read.probe import has_data
from tests.fakes.disk import Disk

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path
    from types import ModuleType

pytestmark = pytest.mark.system


class PowerCut(BaseException):
    pass


def cut(*_: object) -> None:
    raise PowerCut


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a host's directory, which has the file ``old``; systemctl does nothing."""
    (tmp_path / "root").mkdir()
    (tmp_path / "root/old").write_text("old")
    stand_in(tmp_path / "systemctl", "")
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setenv(CACHE_VARIABLE, str(tmp_path / "root"))
    monkeypatch.setattr("scaler_bundle.KNOWN", tmp_path / "known")
    return tmp_path / "root"


def stand_in(path: Path, script: str) -> None:
    path.write_text(f"#!/bin/sh\ncd {path.parent}\n{script}\n")
    path.chmod(0o755)


@pytest.fixture
def bundle(root: Path, asked: Any) -> Any:
    """Return a function that applies a bundle of two files with the same content."""

    def apply(content: bytes = b"new", state: str = "present", **more: object) -> Any:
        file = {"mode": "0644", "ids": (os.getuid(), os.getgid()), "secret": False, "units": []}
        file |= {"content": base64.b64encode(content).decode(), "sha256": hashlib.sha256(content).hexdigest()}
        entries = [{**file, "dest": str(root / name)} for name in ("old", "etc/pki/key")]
        return asked(*entries, state=state, receipt=str(root / "records/worker.json"), pods=False, **more)

    return apply


def fill_new_directory(root: Path) -> None:
    with local_files.new_directory(root / "a/b") as directory:
        (directory / "known_hosts").write_text("key")


def pack(root: Path) -> Path:
    return payload.compress({local_files.sha256(root / "old"): root / "old"}, host_has_zstd=False)[0]


def keep_program(root: Path) -> None:
    path = f"{root}/old"
    files.write_record(f"{root}/records/etcd.json", {"files": {}})
    settings.keep(
        change="upgrade", group="etcd", digests={path: "1"}, units=[], linked=[path], records=f"{root}/records"
    )


CHANGES: dict[str, Callable[[Path], object]] = {
    "record": lambda root: files.write_record(f"{root}/a/b/record", {}),
    "removal": lambda root: files.remove(root / "old"),
    "saved copy": lambda root: configuration.save(f"{root}/old", f"{root}/a/b/copy"),
    "kept file": keep_program,
    "edit": lambda root: KeptFiles("renewal", f"{root}/records").edit([f"{root}/old"], lambda *_: "new"),
    "local file": lambda root: local_files.write_atomically(root / "a/b/file", b"x"),
    "kubeconfig": lambda root: local_files.create_private(root / "a/file", b"x"),
    "inventory": fill_new_directory,
    "compressed binary": pack,
}


@pytest.mark.parametrize("name", CHANGES)
def test_a_change_is_flushed(root: Path, monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    disk = Disk(root, monkeypatch)
    CHANGES[name](root)
    assert disk.unflushed() == []


def test_an_empty_compressed_binary_is_made_again(root: Path) -> None:
    pack(root).write_bytes(b"")
    assert pack(root).read_bytes()


def test_the_link_that_enables_a_unit_is_flushed(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    stand_in(root.parent / "systemctl", "mkdir root/x.wants; ln -s ../old root/x.wants")
    monkeypatch.setattr(programs, "_UNITS", str(root), raising=False)
    disk = Disk(root, monkeypatch)
    assert units.run_job("enable --now", "old") == ""
    assert disk.unflushed() == []


def test_the_kubelets_credentials_are_flushed_before_its_token_goes(
    root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk = Disk(root, monkeypatch)
    (root / "pki").mkdir()
    for name in ("pki/kubelet-client-current.pem", "kubeconfig"):
        (root / name).write_text("key")
    monkeypatch.setattr(kubelet, "DIRECTORY", str(root))
    monkeypatch.setattr(files, "remove", cut)
    with pytest.raises(PowerCut):
        kubelet.end_bootstrap(0)
    assert disk.unflushed() == []


def test_a_bundle_is_flushed(root: Path, bundle: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    disk = Disk(root, monkeypatch)
    assert bundle()["changed"]
    assert disk.unflushed() == []


def cut_before(method: str, module: ModuleType, bundle: Any) -> None:
    """Apply the bundle up to a call of ``method``; as after a boot, its lock is then free."""
    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(f"scaler_bundle.{method}", cut)
        with pytest.raises(PowerCut):
            bundle()
    module.RUNNING.rmdir()


def test_staged_files_are_no_leftovers_for_preflight(root: Path, module: ModuleType, bundle: Any) -> None:
    cut_before("Bundle.validate", module, bundle)
    assert list(root.glob("etc/pki/.key.*"))
    assert not has_data(str(root / "etc"))


@pytest.mark.parametrize("repeated", [False, True])
@pytest.mark.parametrize("method", ["Bundle.validate", "write_receipt", "Bundle.rename_into_place", "Written.record"])
def test_a_rollback_after_a_cut_leaves_nothing(
    root: Path, module: ModuleType, bundle: Any, method: str, *, repeated: bool
) -> None:
    cut_before(method, module, bundle)
    if repeated:
        assert bundle(b"newer")["changed"]
    bundle(state="absent")
    assert list(root.iterdir()) == [root / "old"]
    assert (root / "old").read_text() == "old"


def test_a_reset_deletes_the_record_of_an_unfinished_renewal(root: Path, bundle: Any) -> None:
    bundle()
    renewal.replace("run", [], {}, f"{root}/records")
    bundle(state="absent")
    assert list(root.iterdir()) == [root / "old"]


def test_a_file_that_was_placed_just_before_a_cut_is_no_manual_edit(module: ModuleType, bundle: Any) -> None:
    bundle(b"first")
    cut_before("Written.record", module, bundle)
    assert "edits" not in bundle(b"newer")


def test_a_write_removes_what_an_earlier_boot_has_staged(root: Path) -> None:
    (root / ".old.abcdefgh.00000000.scaler-new").touch()
    with files.StagedFile(str(root / "old")) as concurrent:
        files.write(str(root / "old"), b"new")
        concurrent.commit()
    assert list(root.iterdir()) == [root / "old"]


CTR = """shift 2; case "$*" in
"snapshots ls") printf 'KEY\\nown\\nbase\\ntop\\n';;
*"info own") echo '{"Created": "2001-01-01T00:00:00Z"}';;
*"info base") echo '{"Created": "2999-01-01T00:00:00Z", "Parent": "own"}';;
*"info top") echo '{"Created": "2999-01-01T00:00:00Z", "Parent": "base"}';;
"images check") printf 'REF\\npulled incomplete (1/2) false\\nimported complete (2/2) false\\n';;
*" rm "*) echo "$3" >> removed;;
esac"""


def test_a_join_discards_what_an_earlier_boot_has_not_flushed(
    root: Path, bundle: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    stand_in(root.parent / "ctr", CTR)
    monkeypatch.setattr("scaler_recovery.end_pods", lambda: None)
    join = {"kernel": True, "claim": {"run": "1"}, "wipe": [str(root / "kubelet")]}
    bundle(**join)
    (root / "kubelet/pods").mkdir(parents=True)
    for name, text in {"empty.pem": "", "zeros.pem": "\0\0", "whole.pem": "key", "pods/data": ""}.items():
        (root / "kubelet" / name).write_text(text)
    bundle(**join)
    assert (root / "kubelet/empty.pem").exists()
    record = root / "records/worker.joining"
    record.write_text(json.dumps(json.loads(record.read_text()) | {"boot_id": "earlier"}))
    bundle(**join)
    assert {path.name for path in (root / "kubelet").rglob("*")} == {"whole.pem", "pods", "data"}
    assert (root.parent / "removed").read_text().split() == ["top", "base", "pulled"]
