"""scaler restore on real members of etcd, in the states that years of use leave them in."""

from __future__ import annotations

import base64
import json
import subprocess
from contextlib import ExitStack
from typing import TYPE_CHECKING

import pytest

from scaler.control_plane.etcd import snapshot_files
from scaler.host.read.etcd import restore
from scaler.lab.components.versions import choose
from scaler.pki.encryption import EncryptionConfiguration
from tests.fakes.control_plane import APISERVER, ETCD
from tests.messages import naming
from tests.servers import kubernetes
from tests.servers.etcd_members import RealMembers, programs_of
from tests.unit.cli.commands import opened
from tests.unit.maintenance.restore.commands import kill_at, run, save

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    Build = Callable[..., RealMembers]

pytestmark = pytest.mark.lab
NEWEST = choose({})["etcd"]
V3_4, V3_5, V3_6 = (choose({"etcd": minor})["etcd"] for minor in ("3.4", "3.5", "3.6"))
# The older releases have to be built first.
RELEASES = [NEWEST, V3_4, V3_5]
MEGABYTE = b"x" * 10**6


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as callbacks:
        yield callbacks


@pytest.fixture
def build(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, stack: ExitStack) -> Build:
    def build_cluster(*versions: str) -> RealMembers:
        cluster = RealMembers(tmp_path, monkeypatch, versions)
        stack.callback(cluster.close)
        opened(cluster, monkeypatch, tmp_path)
        return cluster

    return build_cluster


def assert_restored(cluster: RealMembers, *names: str, login: tuple[str, ...] = ()) -> None:
    """Assert that the members take writes at a higher revision, and have the same data."""
    for name in names:
        cluster.wait_for(name, *login)
    revision = cluster.etcdctl("put", "after", "1", *login, on=names[0])["header"]["revision"]
    digests = set()
    for name in names:
        assert cluster.etcdctl("get", "after", *login, on=name)["count"] == 1
        (endpoint,) = cluster.etcdctl("endpoint", "hashkv", f"--rev={revision}", *login, on=name)
        digests.add(endpoint["HashKV"]["hash"])
    assert (revision > 10**9, len(digests)) == (True, 1)


@pytest.mark.parametrize(("new", "old"), [(NEWEST, V3_6), (V3_6, V3_5), (V3_5, V3_4)])
def test_a_snapshot_is_restored_in_the_middle_of_an_upgrade(build: Build, new: str, old: str) -> None:
    cluster = build(new, old, old).found()
    run("restore", "--snapshot", save(cluster))
    assert_restored(cluster, "m1", "m2", "m3")


def test_the_data_of_an_upgraded_survivor_stays_readable_for_the_others(build: Build) -> None:
    cluster = build(NEWEST, V3_6, V3_6).found()
    cluster.stop("m2")
    cluster.wait_for("m1")
    cluster.etcdctl("put", "last", "1")
    cluster.stop("m1")
    cluster.power_off("m3")
    (cluster.data("m2") / "member/snap/db").write_bytes(bytes(8192))
    run("restore", "--dead-hosts", "m3")
    assert_restored(cluster, "m1", "m2")
    assert cluster.etcdctl("get", "last", on="m2")["count"] == 1


def test_a_snapshot_of_a_newer_etcd_is_refused_in_the_plan(build: Build) -> None:
    cluster = build(NEWEST).found()
    run("restore", "--snapshot", save(cluster))
    cluster.wait_for("m1")
    snapshot = save(cluster)
    cluster.stop("m1")
    cluster.versions["m1"] = V3_5
    assert run("restore", "--snapshot", snapshot, "--plan", code=4)["message"] == naming("m1", V3_5)


@pytest.mark.parametrize("version", RELEASES)
def test_former_members_do_not_count_after_a_restore(build: Build, version: str) -> None:
    cluster = build(*[version] * 3).found()
    cluster.stop("m1")
    cluster.power_off("m2", "m3")
    argv = ["restore", "--dead-hosts", "m2,m3"]
    assert kill_at("step-done masters_started", cluster, argv)
    assert_restored(cluster, "m1")
    cluster.stop("m1")
    run(*argv)
    assert len(cluster.old_data("m1")) == 1
    assert_restored(cluster, "m1")
    cluster.stop("m1")
    assert run("restore", "--plan")["plan"]["restore"]["way"] == "start"


def test_an_interrupted_restore_on_etcd_3_4_keeps_the_writes_since_its_swap(build: Build) -> None:
    """That release leaves the members of the snapshot in the restored database."""
    cluster = build(V3_4, V3_4, V3_4).found()
    argv = ["restore", "--snapshot", save(cluster), "--dead-hosts", "m3"]
    cluster.power_off("m3")
    assert kill_at("step-done masters_started", cluster, argv)
    assert_restored(cluster, "m1", "m2")
    cluster.stop("m1", "m2")

    run(*argv)

    cluster.wait_for("m1")
    assert len(cluster.old_data("m1")) == 1
    assert cluster.etcdctl("get", "after")["count"] == 1


@pytest.mark.parametrize("kind", ["mount", "link"])
@pytest.mark.parametrize("directory", ["../wal", "member/wal", "member"])
def test_a_directory_on_another_disk_stays_there(build: Build, stack: ExitStack, directory: str, kind: str) -> None:
    cluster = build(NEWEST)
    path, disk = (cluster.data("m1") / directory).resolve(), cluster.directory / "disk"
    if directory == "../wal":
        cluster.flags["wal-dir"] = path
    snapshot = save(cluster.found())
    cluster.stop("m1")
    path.rename(disk)
    if kind == "link":
        path.symlink_to(disk)
    else:
        path.mkdir()
        subprocess.run(["mount", "--bind", disk, path], check=True)
        stack.callback(subprocess.run, ["umount", "--lazy", str(path)], check=True)
    run("restore", "--snapshot", snapshot)
    assert_restored(cluster, "m1")
    assert path.samefile(disk)
    assert list(disk.glob("**/wal.before-*/*.wal"))


def test_data_that_ends_with_a_deletion_is_restored(build: Build) -> None:
    """The releases 3.5.10 to 3.5.15 compact like 3.4.23, and raise the revision like today's etcdutl."""
    cluster = build(V3_4).found()
    cluster.etcdctl("put", "deleted", "1")
    cluster.etcdctl("del", "deleted")
    (mixed := cluster.directory / "bin").mkdir()
    for name, version in {"etcd": V3_4, "etcdctl": V3_4, "etcdutl": V3_5}.items():
        (mixed / name).symlink_to(programs_of(version) / name)
    cluster.bin_dirs["m1"], cluster.versions["m1"] = mixed, V3_5
    run("restore", "--snapshot", save(cluster))
    assert_restored(cluster, "m1")


@pytest.mark.parametrize("keys", [1, 9])
def test_only_the_data_in_use_has_to_fit_the_quota(build: Build, keys: int) -> None:
    cluster = build(NEWEST).found()
    for number in range(9):
        cluster.etcdctl("put", f"large-{number % keys}", stdin=MEGABYTE)
    cluster.flags["quota-backend-bytes"] = 3 << 20
    if keys == 1:
        run("restore", "--snapshot", save(cluster))
        assert_restored(cluster, "m1")
    else:
        assert "quota-backend-bytes" in run("restore", "--snapshot", save(cluster), code=9)["message"]
        assert (cluster.machines["m1"].units >= {ETCD, APISERVER}, cluster.old_data("m1")) == (True, [])


def raise_alarm(cluster: RealMembers, alarm: str) -> None:
    request = {"action": "ACTIVATE", "memberID": str(cluster.wait_for("m1")["member_id"]), "alarm": alarm}
    assert cluster.python(f"post('maintenance/alarm', {request})").wait() == 0


@pytest.mark.parametrize("version", RELEASES)
def test_an_alarm_is_cleared_with_authentication_which_stays_enabled(build: Build, version: str) -> None:
    cluster, login = build(version).found(), "--user=root:password"
    raise_alarm(cluster, "NOSPACE")
    for command in ("user add root:password", "role add root", "user grant-role root root", "auth enable"):
        cluster.etcdctl(*command.split())
    cluster.etcdctl("snapshot", "save", snapshot := f"{cluster.directory}/snapshot.db", login)
    run("restore", "--snapshot", snapshot)
    assert_restored(cluster, "m1", login=(login,))
    with pytest.raises(AssertionError, match="user name is empty"):
        cluster.etcdctl("get", "after")


@pytest.mark.parametrize("version", RELEASES)
def test_a_corrupt_member_gets_the_data_of_another(build: Build, version: str) -> None:
    cluster = build(*[version] * 3).found()
    raise_alarm(cluster, "CORRUPT")
    cluster.stop("m3", "m2", "m1")
    plan = run("restore")["plan"]
    assert (plan["restore"]["source"] != "m1", naming("CORRUPT", "m1") in plan["warnings"]) == (True, True)
    assert_restored(cluster, "m1", "m2", "m3")


def test_the_plan_lists_what_a_busy_member_loses(build: Build, stack: ExitStack) -> None:
    cluster = build(NEWEST)
    cluster.flags |= {"max-txn-ops": 1000, "backend-batch-interval": "5ms"}
    snapshot = save(cluster.found())
    puts = "[{'requestPut': {'key': 'a%07d' % key}} for key in range(first, first + 1000)]"
    assert not cluster.python(f"for first in range(0, 100000, 1000): post('kv/txn', {{'success': {puts}}})").wait()
    writer = stack.enter_context(cluster.python("while True: post('kv/put', {'key': 'busy'})"))
    stack.callback(writer.kill)
    for name in ("first", "second", "third"):
        cluster.etcdctl("put", f"/registry/namespaces/{name}", "k8s")
        assert naming("lost", name) in run("restore", "--snapshot", snapshot, "--plan")["plan"]["warnings"]
    files = restore.read({"data": str(cluster.data("m1")), "wal": "", "etcd": ""})
    assert (files["is_written"], "data" in files) == (True, False)


@pytest.mark.parametrize("version", RELEASES)
def test_a_running_member_reports_what_its_files_have(build: Build, version: str) -> None:
    cluster = build(version).found()
    cluster.etcdctl("put", "/registry/minions/w1", "k8s")
    response = cluster._query("m1")
    cluster.stop("m1")
    files = restore.read({"data": str(cluster.data("m1")), "wal": "", "etcd": ""})
    for field in ("revision", "uid", "cas", "namespaces", "node_uids", "alarms"):
        assert response["data"][field] == files["data"][field]
    for field in ("cluster_id", "member_id", "term"):
        assert response["log"][field] == files["log"][field]
    assert cluster._query("m1") == {"has_leader": False}


def encryption(name: str, secret: bytes) -> dict[str, object]:
    keys = {"keys": [{"name": name, "secret": base64.b64encode(secret * 32).decode()}]}
    providers = {"secrets": "aescbc", "configmaps": "aesgcm", "services": "secretbox"}
    rules = [{"resources": [resource], "providers": [{kind: keys}]} for resource, kind in providers.items()]
    return {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration", "resources": rules}


def test_the_keys_are_recognized_in_what_an_api_server_has_stored(tmp_path: Path) -> None:
    (path := tmp_path / "encryption.json").write_text(json.dumps(encryption("key1", b"1")))
    with kubernetes.running(tmp_path, f"--encryption-provider-config={path}") as server:
        for what in ("secret generic shop", "configmap shop", "service clusterip shop --tcp=80"):
            subprocess.run([server.kubectl, f"--kubeconfig={server.kubeconfig}", "create", *what.split()], check=True)
    stored = snapshot_files.verify(tmp_path / "etcd/member/snap/db").data.encryptions

    def readable(name: str, secret: bytes) -> set[str]:
        configuration = EncryptionConfiguration.model_validate(encryption(name, secret))
        return {entry.provider for entry in stored if configuration.can_read(entry)}

    assert readable("key1", b"1") == {entry.provider for entry in stored} == {"aescbc", "aesgcm", "secretbox"}
    assert (readable("key2", b"1"), readable("key1", b"2")) == (set(), {"secretbox"})


def test_a_snapshot_from_before_the_rotation_of_a_key_is_refused_in_the_plan(build: Build) -> None:
    cluster = build(NEWEST).found()
    cluster.etcdctl("put", "/registry/secrets/shop/database", stdin=b"k8s:enc:aescbc:v1:key1:" + bytes(48))
    new_key = {"name": "key2", "secret": base64.b64encode(b"2" * 32).decode()}
    rule = {"resources": ["secrets"], "providers": [{"aescbc": {"keys": [new_key]}}]}
    cluster.encryption = {"m1": json.dumps({"resources": [rule]})}
    assert run("restore", "--snapshot", save(cluster), "--plan", code=4)["message"] == naming("m1", "key1")
