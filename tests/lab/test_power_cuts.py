"""The virtual machine m2 loses its power: first as a worker, then as a master beside two in containers.

Each test continues with what the one before it left. With SCALER_TEST_KEEP_LAB=1, a later run can begin at any test.
"""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest

from scaler.lab import lab
from scaler.lab.layout import Lab
from scaler.lab.tools import wait_until
from scaler.lab.vm.host import has_kvm
from tests.lab.conftest import Cluster, create_hosts, keep_labs
from tests.lab.judge import assert_cluster_works, is_ready
from tests.lab.masters import members, read_until, voters

if TYPE_CHECKING:
    from collections.abc import Iterator
    from subprocess import Popen

pytestmark = [pytest.mark.lab, pytest.mark.alone]
needs_kvm = pytest.mark.skipif(not has_kvm(), reason="an emulated API server misses its own deadline for RBAC")

NAME = "cuts"
UP = ("--masters=3", "--workers=0", "--vm=m2", "--set=etcd_stall_seconds=60", "--set=reconnect_seconds=10")
ADD_MASTER = ("add-master", "m2", "--prepare")
ADD_NODE = ("add-node", "m2", "--prepare")
SECONDS = 900
# Prints the installed files that are not as scaler wrote them; it fails for a damaged record.
DAMAGED = """
import glob, hashlib, json
written = json.load(open("/var/lib/scaler/written"))["files"]
names = {name for path in glob.glob("/var/lib/scaler/*.json") for name in json.load(open(path))["files"]}
assert names
for name in names - {"/var/lib/kubelet/bootstrap.kubeconfig"}:
    if hashlib.file_digest(open(name, "rb"), "sha256").hexdigest() != written[name]["sha256"]:
        print(name)
"""
EMPTY = (
    "find /var/lib/kubelet/pki /var/lib/containerd -type f -empty '(' -name '*.pem' -o -path '*/fs/*' -perm -100 ')'"
)


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    if not keep_labs():
        lab.down(NAME)
    try:
        made = create_hosts(NAME, Lab(NAME).root / "state", *UP)
        built = made.where.root / "built"
        if not built.exists():
            succeed(made, "init")
            built.touch()
        yield made
    finally:
        if not keep_labs():
            lab.down(NAME)


def shell(cluster: Cluster, line: str) -> str:
    return cluster.hosts["m2"].exec(["sh", "-c", line], timeout=SECONDS).out.strip()


def start(cluster: Cluster, *argv: str) -> Popen[str]:
    # Emulation is so slow that the kernel's own flush, after 30 s, would hide a missing one.
    shell(cluster, "sysctl vm.dirty_writeback_centisecs=0 vm.dirty_background_ratio=50 vm.dirty_ratio=60")
    shell(cluster, "mount -o remount,commit=3600 /")
    return cluster.start(*argv, "--cluster", NAME, "--yes", "--output", "jsonl")


def finish(process: Popen[str], status: int) -> Any:
    last_line = process.communicate(timeout=4 * SECONDS)[0].splitlines()[-1]
    assert process.returncode == status, last_line
    return json.loads(last_line)


def succeed(cluster: Cluster, *argv: str) -> Any:
    return finish(start(cluster, *argv), 0)


def cut_power(cluster: Cluster, *, with_scaler: Popen[str] | None = None) -> None:
    """Cut the power of m2, and boot it again."""
    cluster.hosts["m2"].kill()
    if with_scaler:
        with_scaler.kill()
        with_scaler.communicate()
    cluster.hosts["m2"].power_on()


def assert_files_are_whole(cluster: Cluster) -> None:
    assert cluster.hosts["m2"].exec(["python3", "-c", DAMAGED], timeout=SECONDS).out == ""
    assert shell(cluster, "swapon --show; dpkg --audit; iptables --version > /dev/null") == ""


def assert_survives_a_cut(cluster: Cluster, command: tuple[str, ...]) -> None:
    cut_power(cluster)
    assert_files_are_whole(cluster)
    boot_id = shell(cluster, "cat /proc/sys/kernel/random/boot_id")

    def is_back() -> bool:
        node = cluster.nodes()["m2"]
        return node["status"]["nodeInfo"]["bootID"] == boot_id and is_ready(node)

    wait_until(is_back, "m2 is Ready again", timeout=SECONDS, every=5)
    assert_cluster_works(cluster, seconds=SECONDS)
    assert succeed(cluster, *command)["data"]["changed"] is False


def assert_is_reset(cluster: Cluster) -> None:
    places = "/etc/kubernetes /etc/etcd /var/lib/etcd /var/lib/kubelet /var/lib/scaler /usr/local/bin /opt"
    assert shell(cluster, f"find {places} ! -type d; find /etc/systemd -name 'kube*' -o -name 'etcd*'") == ""


def test_a_cut_while_binaries_are_written_is_rolled_back(cluster: Cluster) -> None:
    process = start(cluster, *ADD_NODE)
    read_until(process, "step-intent", "worker_installed")
    shell(cluster, "until [ -s /usr/local/bin/.kubelet.* ]; do sleep 0.5; done")
    # Before its first flush, the partial file would simply vanish.
    shell(cluster, "sync /usr/local/bin")
    cut_power(cluster, with_scaler=process)
    shell(cluster, "test -e /usr/local/bin/.kubelet.*")
    run = max((cluster.state / NAME / "runs").glob("*.jsonl")).stem
    succeed(cluster, "runs", "rollback", run)
    assert_is_reset(cluster)
    assert_cluster_works(cluster)


def test_a_cut_during_a_join_damages_only_files_of_other_programs(cluster: Cluster) -> None:
    process = start(cluster, *ADD_NODE)
    read_until(process, "step-intent", "join_verified")
    shell(cluster, "until ctr -n k8s.io snapshots ls | grep -q Committed; do sleep 0.5; done")
    cut_power(cluster, with_scaler=process)
    assert_files_are_whole(cluster)
    assert shell(cluster, EMPTY)


def test_the_same_command_adds_the_worker_which_survives_a_cut(cluster: Cluster) -> None:
    succeed(cluster, *ADD_NODE)
    assert_survives_a_cut(cluster, ADD_NODE)


def test_a_removed_worker_stays_reset_after_a_cut(cluster: Cluster) -> None:
    succeed(cluster, "remove-node", "m2")
    cut_power(cluster)
    assert_is_reset(cluster)


def test_a_learner_without_power_is_removed(cluster: Cluster) -> None:
    cluster.reset_host("m2")
    succeed(cluster, "add-master", "m3", "--allow-even")
    process = start(cluster, *ADD_MASTER)
    read_until(process, "step-intent", "learner_caught_up")
    cluster.hosts["m2"].kill()
    assert members(cluster)["m2"]["isLearner"]
    finish(process, 9)
    assert set(members(cluster)) == {"m1", "m3"}
    cluster.hosts["m2"].power_on()
    assert_files_are_whole(cluster)


@needs_kvm
def test_the_same_command_adds_the_master_which_survives_a_cut(cluster: Cluster) -> None:
    succeed(cluster, *ADD_MASTER)
    assert_survives_a_cut(cluster, ADD_MASTER)
    assert voters(cluster) == {"m1", "m2", "m3"}
    # Only the systemd driver creates this slice, and only cgroup v2 has this file.
    shell(cluster, "test -e /sys/fs/cgroup/kubepods.slice/cgroup.controllers")


@needs_kvm
def test_the_master_reboots(cluster: Cluster) -> None:
    succeed(cluster, "reboot", "m2")
    assert shell(cluster, "systemctl --failed --no-legend") == ""


@needs_kvm
def test_a_removed_master_stays_reset_after_a_cut(cluster: Cluster) -> None:
    succeed(cluster, "remove-master", "m2", "m3")
    cut_power(cluster)
    assert_is_reset(cluster)
    assert_cluster_works(cluster)
