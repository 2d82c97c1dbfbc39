"""An earlier installation is moved aside and restored; the real operations run on a temporary directory."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest

from scaler.errors import StepError
from scaler.host.read.probe import has_data
from tests.fakes.earlier_installation import IdleHost

pytestmark = pytest.mark.long

KEY = "etc/kubernetes/ssl/key.pem"
UNIT = "etc/systemd/system/kubelet.service"
needs_mounts = pytest.mark.skipif(
    subprocess.run(["unshare", "--mount", "true"], check=False, capture_output=True).returncode != 0,
    reason="needs a mount namespace",
)


@pytest.fixture
def host(tmp_path: Path) -> IdleHost:
    host = IdleHost(tmp_path)
    host.write(KEY, "secret").chmod(0o640)
    host.write(UNIT, "[Service]")
    return host


def move(host: IdleHost, *paths: str, **more: Any) -> None:
    absolute = [str(host.root / path) for path in paths or ("etc/kubernetes", UNIT)]
    request = {"run": "r1", "paths": absolute, "units": [], "routes": [], "rule_deletions": []}
    host.change("node.aside.move", **request | more)


def test_files_are_kept_for_root_alone_and_return_as_they_were(host: IdleHost) -> None:
    before = host.tree()
    move(host)
    move(host)
    aside = host.root / "var/lib/scaler/aside"
    assert not has_data(str(host.root / "etc"))
    assert [path.read_text() for path in aside.rglob("key.pem")] == ["secret"]
    assert aside.stat().st_mode & 0o777 == 0o700
    for _ in range(2):
        assert host.change("node.aside.restore", run="r1") == {"stay": []}
        assert host.tree() == before
    assert not aside.exists()


def test_a_removal_deletes_the_record_of_an_unfinished_renewal(host: IdleHost) -> None:
    host.change("renewal.replace", run="r1", paths=[], renewed={})
    records = host.root / "var/lib/scaler"
    assert [path.name for path in records.iterdir()] == ["host.kept"]
    host.change("node.aside.record_removal", cluster_uid="uid", machine_id="id")
    assert [path.name for path in records.iterdir()] == ["removed"]


@pytest.mark.parametrize("then", ["move", "restore"])
def test_a_move_that_was_cut_off_is_completed_or_undone(host: IdleHost, then: str) -> None:
    before = host.tree()
    move(host)
    next((host.root / "var").rglob("kubelet.service")).rename(host.root / UNIT)
    if then == "move":
        move(host)
        assert not has_data(str(host.root / "etc"))
    host.change("node.aside.restore", run="r1")
    assert host.tree() == before


def test_a_linked_data_directory_stays_and_has_no_member(host: IdleHost) -> None:
    host.write("data/etcd/member/snap/db")
    host.write("data/etcd/lost+found/1")
    host.write("shared/member/snap/db")
    (host.root / "etcd").symlink_to("data/etcd")
    move(host, "etcd", "shared/member")
    assert [path.name for path in (host.root / "etcd").iterdir()] == ["lost+found"]
    assert list((host.root / "shared").iterdir()) == []


@needs_mounts
@pytest.mark.parametrize("mount", ["mount -t tmpfs none $1", "mount --bind $1 $1"])
@pytest.mark.parametrize("point", ["etcd", "etcd/data"])
def test_data_on_a_mount_point_stays_on_it(host: IdleHost, mount: str, point: str) -> None:
    directory = host.root / point
    directory.mkdir(parents=True)
    script = f"{mount} && mkdir $1/member && echo data > $1/member/db && echo ready && exec cat"
    argv = ["unshare", "--mount", "sh", "-c", script, "sh", str(directory)]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout
        assert holder.stdout.readline() == b"ready\n"
        host.first = f"import ctypes; assert not ctypes.CDLL(None).setns(os.open('/proc/{holder.pid}/ns/mnt', 0), 0)"
        root = Path(f"/proc/{holder.pid}/root{host.root}")
        move(host, "etcd")
        assert not has_data(str(root / "etcd"))
        assert (root / point / ".scaler-aside").stat().st_mode & 0o777 == 0o700
        host.change("node.aside.restore", run="r1")
        assert [path.name for path in (root / point).rglob("*")] == ["member", "db"]


def test_services_stop_and_get_their_state_back(host: IdleHost) -> None:
    stopped = host.root / "stopped"
    host.stand_in(
        "systemctl",
        f"show*) echo LoadState=loaded;; disable*) : > {stopped};; is-*kube-lb*) ! [ -e {stopped} ];; is-en*) exit 1;;",
    )
    host.stand_in("ip")
    move(host, units=["kube-lb.service"], routes=["10.244.3.0/24"])
    assert host.calls() == [
        "disable --now kube-lb.service",
        "-4 route flush table all exact 10.244.3.0/24",
        "daemon-reload",
        "restart containerd.service",
    ]
    move(host, units=["kube-lb.service"])
    host.calls()
    host.change("node.aside.restore", run="r1")
    assert host.calls() == ["daemon-reload", "enable kube-lb.service", "start kube-lb.service"]


def test_a_repeated_move_deletes_a_rule_once(host: IdleHost) -> None:
    host.stand_in("iptables")
    for _ in range(2):
        move(host, rule_deletions=[["iptables", "-D", "OUTPUT"]])
    assert host.calls().count("-D OUTPUT") == 1


def test_a_file_of_a_later_installation_is_not_replaced(host: IdleHost) -> None:
    move(host)
    host.write(UNIT, "later")
    (kept,) = host.change("node.aside.restore", run="r1")["stay"]
    assert (Path(kept).read_text(), (host.root / UNIT).read_text()) == ("[Service]", "later")


def test_nothing_is_moved_or_restored_beside_a_running_component(host: IdleHost) -> None:
    move(host, UNIT)
    before = host.tree()
    with subprocess.Popen(["kubelet"], executable=shutil.which("cat"), stdin=subprocess.PIPE) as kubelet:
        host.pids = [kubelet.pid]
        with pytest.raises(StepError, match="runs kubelet"):
            move(host, run="r2")
        assert host.change("node.aside.restore", run="r1")["stay"]
    assert host.tree() == before


def test_the_age_of_an_installation_is_that_of_its_newest_file(host: IdleHost) -> None:
    host.write("etc/kubernetes/lost+found/new")
    os.utime(host.root / KEY, (0, 2000))
    os.utime(host.root / UNIT, (0, 1000))
    found = host.read("node.earlier.read", paths=[str(host.root / path) for path in ("etc/kubernetes", UNIT, "none")])
    assert found == {"running": [], "written_at": 2000, "removal": None}
