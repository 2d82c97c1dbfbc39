"""What scaler restore refuses, before it changes anything."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.local.scaler_process import JOB_VARIABLE
from scaler.control_plane.etcd import snapshot_files
from scaler.errors import InputError
from tests.fakes import etcd_files
from tests.fakes.session import VerifiedStore
from tests.messages import naming
from tests.unit.maintenance.restore.commands import hold_lease, run, save

if TYPE_CHECKING:
    from tests.fakes.restore import RestorableCluster
    from tests.unit.maintenance.restore.conftest import Build


@pytest.fixture
def cluster(build: Build) -> RestorableCluster:
    return build()


def refused(cluster: RestorableCluster, code: int, *argv: object) -> dict[str, Any]:
    before = cluster.state()
    error = run("restore", *argv, code=code)
    assert cluster.state() == before
    assert not list(cluster.directory.glob("state/*/runs/*"))
    return error


def test_a_cluster_with_quorum_is_refused(cluster: RestorableCluster) -> None:
    assert refused(cluster, 5)["hint"] == naming("--snapshot")
    cluster.power_off("m3")
    assert refused(cluster, 5, "--dead-hosts", "m3")["hint"] == naming("scaler remove-master m3 --dead --allow-even")


def test_members_that_run_without_a_leader_are_refused(cluster: RestorableCluster) -> None:
    cluster.etcd.leaderless = True
    assert refused(cluster, 5)["hint"] == naming("certs renew")


def test_a_damaged_or_missing_file_is_refused(cluster: RestorableCluster) -> None:
    path = cluster.save(cluster.directory / "snapshot.db")
    whole = path.read_bytes()
    for content in (b"", b"\x1f\x8b" * 999, whole[:8192], whole[:-1], whole[:-99] + b"x" + whole[-98:]):
        path.write_bytes(content)
        assert refused(cluster, 8, "--snapshot", path)["message"] == naming(path)
    for other in (cluster.directory, cluster.directory / "missing.db"):
        assert refused(cluster, 3, "--snapshot", other)["message"] == naming(other)


def test_a_snapshot_of_another_cluster_or_of_an_empty_etcd_is_refused(cluster: RestorableCluster) -> None:
    path, pki = cluster.directory / "snapshot.db", cluster.settings.pki_dir
    other_ca, same_ca = (etcd_files.cluster_keys("other", (pki / ca).read_text()) for ca in ("etcd-ca.crt", "ca.crt"))
    for writes in ([], other_ca):
        path.write_bytes(etcd_files.snapshot(etcd_files.database(writes, 9)))
        assert refused(cluster, 3, "--snapshot", path)["message"] == naming(path)
    path.write_bytes(etcd_files.snapshot(etcd_files.database(same_ca, 9)))
    record = {"cluster": "test", "cluster_id": "1", "uid": "other", "revision": 9, "etcd_version": "3.4.13", "taken": 0}
    snapshot_files.write_record(
        path, snapshot_files.SnapshotRecord.model_validate(record | {"sha256": snapshot_files.verify(path)[1]})
    )
    assert refused(cluster, 3, "--snapshot", path)["message"] == naming("test", "prod")


def test_exactly_the_silent_hosts_must_be_named_as_lost(cluster: RestorableCluster) -> None:
    cluster.power_off("m2", "m3")
    assert refused(cluster, 4, "--dead-hosts", "m2")["hint"] == naming("--dead-hosts m2,m3")
    assert refused(cluster, 4, "--dead-hosts", "m1,m2,m3")["message"] == naming("m1", "SSH")
    assert refused(cluster, 3, "--dead-hosts", "m2,m3,w1")["message"] == naming("w1")


def test_a_host_without_ssh_that_a_survivor_reaches_is_not_lost(cluster: RestorableCluster) -> None:
    cluster.power_off("m3")
    cluster.fakes.ssh.machines["m2"].unreachable = True
    assert refused(cluster, 4, "--dead-hosts", "m2,m3")["message"] == naming("m2", "m1", "10.0.0.2")


def test_a_job_is_refused(cluster: RestorableCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(JOB_VARIABLE, "nightly")
    assert refused(cluster, 5, "--snapshot", save(cluster))["message"] == naming("job")


def test_without_data_the_newest_snapshot_is_suggested(cluster: RestorableCluster) -> None:
    (directory := cluster.directory / "state" / "prod" / "snapshots").mkdir(parents=True)
    good = cluster.save(directory / "etcd-1.db")
    (directory / "etcd-2.db").write_bytes(etcd_files.database([], 1))
    cluster.stop("m1", "m2", "m3")
    for name in ("m1", "m2"):
        shutil.rmtree(cluster.data(name))
    (cluster.data("m3") / "member/snap/db").write_bytes(bytes(8192))
    error = refused(cluster, 4)
    assert (error["message"], error["hint"]) == (naming("m3", "cannot be read"), naming(good))


def test_a_member_without_room_is_refused(cluster: RestorableCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    full = shutil.disk_usage(cluster.directory)._replace(free=5 << 20)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: full)
    assert refused(cluster, 4, "--snapshot", save(cluster))["message"] == naming("m1", "5 MiB")


def test_etcd_3_6_without_etcdutl_is_refused(cluster: RestorableCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    def missing(*_: object) -> None:
        raise InputError("not in the store")

    cluster.version, cluster.programs = "3.6.4", {"etcdctl"}
    monkeypatch.setattr(VerifiedStore, "path", missing)
    assert refused(cluster, 4, "--snapshot", save(cluster))["message"] == naming("m1", "etcdutl")


def test_a_member_that_forces_a_new_cluster_is_refused(cluster: RestorableCluster) -> None:
    cluster.etcd_conf["m2"] += "ETCD_FORCE_NEW_CLUSTER=true\n"
    assert refused(cluster, 4, "--snapshot", save(cluster))["message"] == naming("m2", "force-new-cluster")


def test_a_rebuild_needs_a_host_on_standby(cluster: RestorableCluster) -> None:
    argv = ("--snapshot", save(cluster), "--dead-hosts", "m1,m2,m3")
    cluster.power_off("m1", "m2", "m3")
    assert refused(cluster, 4, *argv)["hint"] == naming("standby")
    assert refused(cluster, 3, *argv, "--standby", "w1")["message"] == naming("w1")


def test_the_lease_of_another_run_counts_until_it_expires(cluster: RestorableCluster) -> None:
    hold_lease(cluster)
    assert refused(cluster, 6, "--snapshot", save(cluster))["message"] == naming("laptop")
    cluster.fakes.clock.sleep(61)
    run("restore", "--snapshot", save(cluster))
