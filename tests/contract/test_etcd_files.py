"""Hold the readers of etcd's files, and the writer of the fakes, to a real etcd on loopback."""

from __future__ import annotations

import json
import logging
import subprocess
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.local.store import cache_dir
from scaler.control_plane.etcd import snapshot_files
from scaler.host.change.etcd import restore
from scaler.host.change.etcd.data_files import commit_all, raise_revision
from scaler.host.read.etcd.database import summarize
from scaler.host.read.etcd.log import read_log
from scaler.lab.components.store import architecture_here, fill
from scaler.lab.components.versions import choose
from tests.fakes import etcd_files
from tests.servers.kubernetes import _ports, _process

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

pytestmark = pytest.mark.lab


@pytest.fixture(scope="module")
def programs() -> Path:
    store, version = cache_dir() / "store", choose({})["etcd"]
    fill(store, {"etcd": version}, progress=logging.getLogger(__name__).info)
    return store / "etcd" / f"v{version}" / f"linux-{architecture_here()}"


@contextmanager
def running(programs: Path, data: Path, *options: str) -> Iterator[Callable[..., Any]]:
    """Run etcd on ``data``, and yield its etcdctl."""
    client, peer = (f"http://127.0.0.1:{port}" for port in _ports(2))
    argv = [str(programs / "etcd"), f"--data-dir={data}", f"--listen-client-urls={client}", *options]
    argv += [f"--advertise-client-urls={client}", f"--listen-peer-urls={peer}"]
    argv += [f"--initial-advertise-peer-urls={peer}", f"--initial-cluster=default={peer}"]

    def etcdctl(*words: str) -> Any:
        line = [f"{programs}/etcdctl", f"--endpoints={client}", "--dial-timeout=30s", "--command-timeout=30s", "-wjson"]
        done = subprocess.run([*line, *words], capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr + (data.parent / "log").read_text()[-3000:]
        return json.loads(done.stdout) if done.stdout.startswith(("{", "[")) else None

    with _process(argv, data.parent / "log"):
        yield etcdctl


def test_the_files_of_a_member_show_what_it_reports(programs: Path, tmp_path: Path) -> None:
    data, saved = tmp_path / "data", tmp_path / "snapshot.db"
    with running(programs, data) as etcdctl:
        # Large values need overflow pages and a branch page.
        for number in range(12):
            etcdctl("put", f"/registry/minions/w{number}", "x" * 3000)
        etcdctl("del", "/registry/minions/w0")
        (status,) = (each["Status"] for each in etcdctl("endpoint", "status"))
        etcdctl("snapshot", "save", str(saved))
    log, header, snapshot = read_log(str(data / "member/wal")), status["header"], snapshot_files.verify(saved)
    assert log[:4] == (header["cluster_id"], header["member_id"], status["raftTerm"], status["raftIndex"])
    assert (snapshot.has_digest, snapshot.data.revision) == (True, header["revision"])
    assert set(snapshot.data.nodes) == {f"w{number}" for number in range(1, 12)}
    assert [each.id for each in snapshot.data.members] == [header["member_id"]]
    assert summarize(str(data / "member/snap/db")) == summarize(str(saved))


@pytest.mark.parametrize("committed", [False, True])
def test_a_new_cluster_has_the_last_write_only_after_commit_all(
    programs: Path, tmp_path: Path, *, committed: bool
) -> None:
    data = tmp_path / "data"
    with running(programs, data) as etcdctl:
        etcdctl("put", "first", "1")
    before = (data / "member/snap/db").read_bytes()
    with running(programs, data) as etcdctl:
        etcdctl("put", "last", "1")
    # As on a follower that has the entry, and has not learned that it is committed.
    (data / "member/snap/db").write_bytes(before)
    log = read_log(str(data / "member/wal"))
    commit_all(log._replace(last_index=log.last_index - 1))
    if committed:
        commit_all(read_log(str(data / "member/wal")))
    with running(programs, data, "--force-new-cluster") as etcdctl:
        assert etcdctl("get", "last").get("count", 0) == committed


def test_etcd_starts_with_the_files_of_the_fakes_at_a_raised_revision(programs: Path, tmp_path: Path) -> None:
    data, writes = (
        tmp_path / "data",
        [*etcd_files.cluster_keys("uid", "x" * 9000), ("deleted", b"1"), ("deleted", None)],
    )
    content = etcd_files.database(writes, 50, {0xA: ("default", "http://127.0.0.1:1")})
    etcd_files.write_member(data, content, etcd_files.log(0xC1, 0xA, [(2, 1), (2, 2)]))
    raise_revision(str(data / "member/snap/db"), 10**14)
    commit_all(read_log(str(data / "member/wal")))
    with running(programs, data, "--force-new-cluster") as etcdctl:
        found = etcdctl("get", "", "--prefix")
    header = found["header"]
    assert (header["cluster_id"], header["member_id"], header["revision"], found["count"]) == (0xC1, 0xA, 10**14, 2)


@pytest.mark.parametrize("bumps", [False, True])
def test_a_full_member_with_its_own_log_directory_is_restored(programs: Path, tmp_path: Path, *, bumps: bool) -> None:
    data, wal, suffix = tmp_path / "data", tmp_path / "wal", ".before"
    with running(programs, data, f"--wal-dir={wal}", "--quota-backend-bytes=100000") as etcdctl:
        etcdctl("put", "kept", "1")
        with pytest.raises(AssertionError, match="space exceeded"):
            etcdctl("put", "large", "x" * 100_000)
        old = etcdctl("get", "kept")["header"]["cluster_id"]
    place = {"etcd": str(programs / "etcd"), "user": "root", "data": str(data), "wal": str(wal)}
    restore.begin(place)
    restore.prove(place, from_file=False)
    restore.stage(place, ["--initial-cluster-token=new"], 10**14, {}, bumps=bumps)
    restore.swap(place, suffix)
    assert restore.finish(place, suffix) == {"paths": [f"{data}/member{suffix}", f"{wal}{suffix}"]}
    with running(programs, data, f"--wal-dir={wal}") as etcdctl:
        header = etcdctl("put", "large", "1")["header"]
        assert (header["cluster_id"] != old, header["revision"], etcdctl("get", "kept")["count"]) == (
            True,
            10**14 + 1,
            1,
        )
