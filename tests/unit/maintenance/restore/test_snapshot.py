from __future__ import annotations

import shutil
from typing import TYPE_CHECKING

import pytest

from scaler.clients.local.files import sha256
from scaler.clients.local.process import run
from scaler.clients.local.scaler_process import JOB_VARIABLE
from scaler.control_plane.etcd import snapshot_files
from scaler.errors import IntegrityError, StepError
from scaler.maintenance.restore import snapshot
from scaler.model.etcd import SnapshotStatus
from tests.fakes import etcd_files
from tests.fakes.context import hosts
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.session import FakeSession, session
from tests.messages import causes, naming
from tests.unit.cli.commands import invoke_cli, opened, run_json

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture
def live(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeSession:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    return session(tmp_path, hosts("n1"))


def take(live: FakeSession, place: Path | None = None, keep: int | None = None) -> snapshot.SavedSnapshot:
    live.clock.sleep(1)
    return snapshot.take(live, place, keep=keep, progress=lambda _: None)


def test_a_snapshot_is_private_beside_the_journals_and_reported_with_its_digest(
    live: FakeSession, tmp_path: Path
) -> None:
    taken = take(live)
    assert taken.path.parent == tmp_path / "state" / live.name / "snapshots"
    assert taken.path.parent.stat().st_mode & 0o077 == 0
    assert (taken.size, len(taken.digest)) == (taken.path.stat().st_size, 64)


def test_the_progress_on_the_member_is_reported(live: FakeSession) -> None:
    messages: list[str] = []
    snapshot.take(live, None, keep=1, progress=messages.append)
    assert "saving the snapshot" in messages


def test_the_newest_are_kept_and_those_of_changes_are_not_counted(live: FakeSession, tmp_path: Path) -> None:
    place = tmp_path / "backup"
    place.mkdir()
    (place / "etcd-20200101-000000-aaaa-m1.db").write_text("")
    paths = [take(live, place, keep=2).path for _ in range(4)]
    assert sorted(place.glob("snapshot-*.db")) == paths[2:]
    assert len(list(place.glob("etcd-*"))) == 1


def test_a_snapshot_older_than_etcd_is_deleted_and_the_others_are_kept(
    live: FakeSession, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    place = tmp_path / "backup"
    good = take(live, place)

    def stale(target: Path, _progress: object) -> SnapshotStatus:
        target.write_bytes(b"old")
        return SnapshotStatus(hash=1, revision=live.fakes.etcd.revision - 1)

    monkeypatch.setattr(live.fakes.etcd, "snapshot", stale)
    with pytest.raises(StepError, match="etcd was at"):
        take(live, place, keep=1)
    assert sorted(place.iterdir()) == [good.path, snapshot_files.record_path(good.path)]


def test_snapshots_of_another_cluster_in_the_same_directory_stay(live: FakeSession, tmp_path: Path) -> None:
    place = tmp_path / "backup"
    place.mkdir()
    other = place / f"snapshot-{live.name}-eu-20200101-000000-aaaa.manual.db"
    other.write_text("")
    paths = [take(live, place, keep=1).path for _ in range(2)]
    assert sorted(place.glob("*.db")) == sorted([paths[1], other])


@pytest.mark.parametrize("owner", ["", "night", "night-2", "manual"])
def test_only_the_snapshots_of_the_same_owner_are_rotated(
    live: FakeSession, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, owner: str
) -> None:
    place = tmp_path / "backup"
    taken: dict[str, Path] = {}
    for job in ("", "night", "night-2", "manual"):
        monkeypatch.setenv(JOB_VARIABLE, job)
        taken[job] = take(live, place).path
    of_last_release = place / f"snapshot-{live.name}-20200101-000000-aaaa.db"
    shutil.copy(taken[owner], of_last_release)
    shutil.copy(snapshot_files.record_path(taken[owner]), snapshot_files.record_path(of_last_release))
    monkeypatch.setenv(JOB_VARIABLE, owner)
    newest = take(live, place, keep=1)
    assert newest.removed == (taken.pop(owner),)
    assert set(place.glob("*.db")) == {newest.path, of_last_release, *taken.values()}


def test_the_command_deletes_nothing_without_keep(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    opened(FakeControlPlane(tmp_path), monkeypatch, tmp_path)
    place = tmp_path / "backup"
    for _ in range(8):
        assert run_json("snapshot", "--directory", str(place))["data"]["removed"] == []
    assert len(run_json("snapshot", "--directory", str(place), "--keep", "2")["data"]["removed"]) == 7
    assert invoke_cli("snapshot", "--directory", str(place), "--keep", "2").stdout.count("deleted ") == 1


def test_git_ignores_a_snapshot_in_a_work_tree(live: FakeSession, tmp_path: Path) -> None:
    repository = tmp_path / "repository"
    run(["git", "init", "-q", str(repository)])
    take(live, repository / "backup")
    untracked = run(["git", "-C", str(repository), "ls-files", "--others", "--exclude-standard"])
    assert untracked.out.split() == ["backup/.gitignore"]


def serve(live: FakeSession, monkeypatch: pytest.MonkeyPatch, uid: str) -> None:
    """Let etcd have the cluster with this kube-system, or nothing."""

    def save(target: Path, _progress: object) -> SnapshotStatus:
        revision, writes = live.fakes.etcd.revision, etcd_files.cluster_keys(uid) if uid else []
        target.write_bytes(etcd_files.snapshot(etcd_files.database(writes, revision)))
        return SnapshotStatus(hash=1, revision=revision, sha256=sha256(target))

    monkeypatch.setattr(live.fakes.etcd, "snapshot", save)


def test_a_deleted_kube_system_identifies_no_cluster(tmp_path: Path) -> None:
    path, writes = tmp_path / "etcd.db", etcd_files.cluster_keys("uid-1")
    path.write_bytes(etcd_files.database(writes, 9))
    assert snapshot_files.uid_in(path) == "uid-1"
    path.write_bytes(etcd_files.database([*writes, ("/registry/namespaces/kube-system", None)], 9))
    assert snapshot_files.uid_in(path) == ""


def test_the_record_describes_the_snapshot_and_is_optional(live: FakeSession, monkeypatch: pytest.MonkeyPatch) -> None:
    serve(live, monkeypatch, "uid-1")
    path = take(live).path
    record = snapshot_files.verify(path).record
    assert record
    assert (record.cluster, record.uid, record.revision, record.taken) == ("prod", "uid-1", 50, live.clock.now())
    whole = path.read_bytes()
    path.write_bytes(whole[:-32])
    with pytest.raises(IntegrityError):
        snapshot_files.verify(path)
    snapshot_files.record_path(path).write_text("{")
    assert snapshot_files.verify(path)[3:] == (None, False)
    path.write_bytes(whole)
    assert snapshot_files.verify(path)[3:] == (None, True)


@pytest.mark.parametrize("uid", ["", "uid-2"])
def test_the_snapshots_of_an_emptied_etcd_replace_no_good_ones(
    live: FakeSession, monkeypatch: pytest.MonkeyPatch, uid: str
) -> None:
    serve(live, monkeypatch, "uid-1")
    good = [take(live, keep=2).path for _ in range(2)]
    snapshot_files.record_path(good[0]).unlink()
    serve(live, monkeypatch, uid)
    later = [take(live, keep=2) for _ in range(3)]
    assert later[-1].removed == (later[0].path,)
    assert causes(later[-1].findings) == ["action: etcd-data-replaced"]
    assert later[-1].findings[0].fix == naming(f"scaler restore --snapshot {good[-1]}")
    assert all(path.exists() for path in good)
    assert not snapshot_files.record_path(later[0].path).exists()
