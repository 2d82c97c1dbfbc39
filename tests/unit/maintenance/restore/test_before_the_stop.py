"""What can make a restore fail is found while the control plane still runs."""

from __future__ import annotations

import base64
import json
import shutil
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from scaler.model.etcd import Alarm
from tests.fakes.control_plane import ETCD
from tests.fakes.etcd import FakeMember
from tests.fakes.restore import ENCRYPTION
from tests.messages import naming
from tests.unit.maintenance.restore.commands import assert_serves, kill_at, run, save

if TYPE_CHECKING:
    from tests.unit.maintenance.restore.conftest import Build

KEY, OTHER_KEY = b"1" * 32, b"2" * 32
SECRET = "/registry/secrets/shop/database"
ENCRYPTED = b"k8s:enc:aesgcm:v1:key1:" + bytes(12) + AESGCM(KEY).encrypt(bytes(12), b"k8s\0" * 9, SECRET.encode())


def configuration(**keys: bytes) -> str:
    listed = [{"name": name, "secret": base64.b64encode(key).decode()} for name, key in keys.items()]
    return json.dumps({"resources": [{"resources": ["secrets"], "providers": [{"aesgcm": {"keys": listed}}]}]})


@pytest.mark.parametrize("keys", [{"key2": OTHER_KEY}, {"key1": OTHER_KEY}])
def test_a_master_without_the_key_of_the_snapshot_is_refused(build: Build, keys: dict[str, bytes]) -> None:
    cluster = build(masters=2)
    cluster.other_keys = [(SECRET, ENCRYPTED)]
    cluster.encryption = {"m1": configuration(key2=OTHER_KEY, key1=KEY), "m2": configuration(**keys)}
    error = run("restore", "--snapshot", save(cluster), code=4)
    assert (error["message"], error["hint"]) == (naming("m2", "key1"), naming(ENCRYPTION))
    assert base64.b64encode(OTHER_KEY).decode() not in str(error)


@pytest.mark.parametrize(
    ("values", "code"), [([b"k8s\0"], 4), ([b"k8s\0", ENCRYPTED], 0), ([b"k8s:enc:kms:v2:vault:x", None], 0)]
)
def test_only_the_last_value_of_a_secret_needs_its_provider(build: Build, values: list[Any], code: int) -> None:
    cluster = build(masters=1)
    cluster.other_keys = [(SECRET, value) for value in values]
    cluster.encryption = {"m1": configuration(key1=KEY)}
    result = run("restore", "--snapshot", save(cluster), "--plan", code=code)
    assert ("identity" in result.get("hint", "")) == bool(code)


def test_a_rebuilt_master_needs_the_key_in_pki_dir(build: Build) -> None:
    cluster = build("m4", masters=1)
    cluster.other_keys = [(SECRET, ENCRYPTED)]
    snapshot = save(cluster)
    cluster.power_off("m1")
    error = run("restore", "--snapshot", snapshot, "--dead-hosts", "m1", code=4)
    assert error["hint"] == naming("key1", cluster.settings.pki_dir / "encryption.yaml")


def test_its_own_copies_do_not_block_an_interrupted_restore(build: Build, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = build(masters=1)
    argv = ["restore", "--snapshot", save(cluster)]
    room, usage = 3 * Path(argv[-1]).stat().st_size + (128 << 20), shutil.disk_usage(cluster.directory)

    def disk_usage(_: object) -> Any:
        copies = [path for path in cluster.data("m1").glob("scaler-restore/**/*") if path.is_file()]
        return usage._replace(free=room - sum(path.stat().st_size for path in copies))

    monkeypatch.setattr(shutil, "disk_usage", disk_usage)
    assert kill_at("step-done control_plane_halted", cluster, argv)
    run(*argv)
    assert_serves(cluster, ["m1"])


def test_a_link_to_a_missing_disk_is_refused(build: Build) -> None:
    cluster = build()
    snapshot, wal = save(cluster), cluster.data("m2") / "member/wal"
    cluster.stop("m2")
    shutil.rmtree(wal)
    wal.symlink_to(cluster.directory / "unmounted")
    assert run("restore", "--snapshot", snapshot, code=4)["message"] == naming("m2", wal)


def test_the_plan_warns_if_it_cannot_list_what_is_lost(build: Build) -> None:
    cluster = build(masters=1)
    snapshot = save(cluster)
    cluster.stop("m1")
    (cluster.data("m1") / "member/snap/db").write_bytes(bytes(8192))
    assert naming("cannot be listed") in run("restore", "--snapshot", snapshot, "--plan")["plan"]["warnings"]


@pytest.mark.parametrize("member_id", [1, 0])
def test_the_only_survivor_is_refused_if_it_may_be_corrupt(build: Build, member_id: int) -> None:
    cluster = build()
    cluster.etcd.alarms = (Alarm(memberID=member_id, alarm=2),)
    cluster.write("shop")
    cluster.power_off("m2", "m3")
    error = run("restore", "--dead-hosts", "m2,m3", code=4)
    assert (error["message"], error["hint"]) == (naming("CORRUPT", "m1"), naming("--snapshot"))


def test_a_worker_at_the_address_of_a_member_is_not_taken_for_a_lost_host(build: Build) -> None:
    cluster = build(workers=2)
    cluster.etcd.all.append(FakeMember(9, f"https://{cluster.host('w2').address}:2380", "former", runs=False))
    cluster.write("shop")
    cluster.power_off("m2", "m3")
    assert run("restore", "--dead-hosts", "m2,m3,w2", code=4)["message"] == naming("w2", "SSH")
    run("restore", "--dead-hosts", "m2,m3")
    assert (cluster.groups()["workers"], "w2" in cluster.kube.of("Node")) == (["w1", "w2"], True)


def test_an_etcd_that_panics_on_a_learner_in_its_log_is_named_before_the_stop(build: Build) -> None:
    cluster = build()
    cluster.version = "3.4.13"
    cluster.fails["etcd"] = "panic: unknown ConfChange Type"
    cluster.power_off("m2", "m3")
    error = run("restore", "--dead-hosts", "m2,m3", code=9)
    assert f"{error['message']}\n{error['hint']}" == naming("learner", "3.4.14")
    assert (ETCD in cluster.machines["m1"].units, cluster.old_data("m1")) == (True, [])
