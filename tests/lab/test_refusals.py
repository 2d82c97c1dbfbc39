"""Hosts that are not fit: preflight says which and why, and nothing anywhere has changed."""

from __future__ import annotations

import json
import os
import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.local.process import ProcessError
from scaler.lab.tools import wait_until
from scaler.session.session import read_cluster
from tests.lab.conftest import NAME, WORKERS
from tests.lab.new_hosts import digests_of, refusals, state_of

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

MIB = 1 << 20
Fault = tuple["Callable[[Cluster, str], object]", str]


@pytest.fixture(scope="module", autouse=True)
def _empty(cluster: Cluster) -> None:
    cluster.pristine()


@pytest.fixture(autouse=True)
def _mended(cluster: Cluster) -> Iterator[None]:
    known, variables = cluster.where.known_hosts.read_bytes(), cluster.variables.read_bytes()
    yield
    cluster.where.known_hosts.write_bytes(known)
    cluster.variables.write_bytes(variables)
    cluster.inventory.write_bytes(cluster.baseline)
    if sorted(cluster.nodes()) != ["m1"]:
        cluster.pristine()


@pytest.fixture
def spoiled(cluster: Cluster) -> Iterator[Cluster]:
    """The cluster, for a test that breaks hosts in ways that only a new disk mends."""
    yield cluster
    with ThreadPoolExecutor() as pool:
        list(pool.map(cluster.reset_host, WORKERS))


def busy_port(cluster: Cluster, name: str) -> None:
    host = cluster.hosts[name]
    host.exec(["systemd-run", "--unit=squatter", "socat", "TCP-LISTEN:10250,fork,reuseaddr", "EXEC:true"])
    wait_until(lambda: "10250" in host.exec(["ss", "-tln"]).out, "the port is taken", timeout=10)


def full_disk(cluster: Cluster, name: str) -> None:
    cluster.hosts[name].fill(leave_bytes=300 * MIB)


def unknown_key(cluster: Cluster, name: str) -> None:
    path = cluster.where.known_hosts
    lines = path.read_text().splitlines(keepends=True)
    path.write_text("".join(line for line in lines if not line.startswith(f"{name},")))


def changed_key(cluster: Cluster, name: str) -> None:
    path = cluster.where.known_hosts
    keys = {line.split(",")[0]: line.split()[2] for line in path.read_text().splitlines()}
    path.write_text(path.read_text().replace(keys[name], keys["m1"]))


def user(account: str, port: int = 22) -> Callable[[Cluster, str], None]:
    def change(cluster: Cluster, name: str) -> None:
        address = cluster.hosts[name].address
        old = f"{name}: {{ansible_host: {address}}}"
        new = f"{name}: {{ansible_host: {address}, ansible_user: {account}, ansible_port: {port}}}"
        cluster.inventory.write_text(cluster.inventory.read_text().replace(old, new))

    return change


def elsewhere(cluster: Cluster, name: str) -> None:
    """Give the host an address of the lab at which no host stands."""
    old, new = str(cluster.hosts[name].address), str(cluster.hosts[name].subnet[250])
    cluster.inventory.write_text(cluster.inventory.read_text().replace(old, new))


def clock(seconds: int) -> Callable[[Cluster, str], None]:
    return lambda cluster, name: cluster.hosts[name].set_clock(seconds)


def shell(line: str) -> Callable[[Cluster, str], object]:
    return lambda cluster, name: cluster.hosts[name].exec(["sh", "-c", line])


def cloned(cluster: Cluster, name: str) -> None:
    """Make the host a clone of n1, by its machine-id."""
    identity = cluster.hosts["n1"].exec(["cat", "/etc/machine-id"]).out.strip()
    shell(f"umount /etc/machine-id 2>/dev/null; echo {identity} > /etc/machine-id")(cluster, name)


def no_way_to_the_api(cluster: Cluster, name: str) -> None:
    balancer = cluster.hosts["lb1"].address
    cluster.hosts[name].exec(["iptables", "-A", "OUTPUT", "-d", str(balancer), "-p", "tcp", "-j", "REJECT"])


# Hosts by name, and what is wrong with each. What would hide another fault of its host is spread over them.
ROUNDS: tuple[dict[str, tuple[Fault, ...]], ...] = (
    {
        "n2": (
            (busy_port, "port 10250 (kubelet) is taken by socat"),
            (full_disk, "MiB free, 1024 MiB are needed"),
            (clock(3600), "s ahead of this machine's"),
            (
                shell("mount --bind /usr/local/bin /usr/local/bin && mount -o remount,bind,ro /usr/local/bin"),
                "/usr/local/bin is on a read-only file system",
            ),
            (cloned, "is also n1's"),
            (
                shell("mount --bind /proc/sys /proc/sys && mount -o remount,bind,ro /proc/sys"),
                "sysctl net.ipv4.ip_forward cannot be written",
            ),
            (no_way_to_the_api, "cannot reach the API through"),
            (shell("mv /usr/sbin/iptables /usr/sbin/iptables.away"), "iptables is not installed"),
        ),
        "n3": (
            (
                shell("mkdir -p /var/lib/kubelet/pki && touch /var/lib/kubelet/pki/old.pem"),
                "leftovers of an earlier installation: /var/lib/kubelet/pki",
            ),
            (shell("ip route add 10.244.77.0/24 dev lo"), "its route 10.244.77.0/24 overlaps the pod network"),
        ),
        "n4": (
            (
                shell("mkdir -p /etc/kubernetes/pki && echo another > /etc/kubernetes/pki/ca.crt"),
                "belongs to another cluster",
            ),
        ),
    },
    {
        "n1": ((unknown_key, "unknown host key ssh-ed25519 SHA256:"),),
        "n2": ((changed_key, "the host's key changed"),),
        "n3": ((user("nosudo"), "nosudo cannot become root"),),
        "n4": ((clock(-3600), "s behind this machine's"),),
    },
    {
        "n1": ((user("root", 2222), "SSH does not answer"),),
        "n2": ((elsewhere, "SSH does not answer"),),
        "n3": ((shell("mv /usr/bin/python3 /usr/bin/python3.away"), "the probe did not run with /usr/bin/python3"),),
        "n4": (
            (
                shell("mkdir -p /etc/cni/net.d && touch /etc/cni/net.d/10-other.conflist"),
                "leftovers of an earlier installation: /etc/cni/net.d",
            ),
        ),
    },
)


@pytest.mark.parametrize("faults", ROUNDS)
def test_hosts_that_fail_preflight_stop_all_and_every_fault_is_reported(
    spoiled: Cluster, faults: dict[str, tuple[Fault, ...]]
) -> None:
    for name, planted in faults.items():
        for plant, _ in planted:
            plant(spoiled, name)
    errors = refusals(spoiled)
    missing = [(name, why) for name, planted in faults.items() for _, why in planted if why not in errors.get(name, "")]
    assert missing == [], errors
    # The message also names the host whose machine-id the clone has.
    assert set(errors) <= {"n1", *faults}


def test_with_keep_going_the_hosts_that_pass_preflight_join(cluster: Cluster) -> None:
    clock(3600)(cluster, "n2")
    try:
        code, envelope = cluster.add("n1", "n2", "n3", "--keep-going")
    finally:
        clock(0)(cluster, "n2")
    assert (code, envelope["error"]["kind"]) == (2, "partial"), envelope
    assert envelope["data"]["added"] == ["n1", "n3"]
    assert "s ahead of" in envelope["data"]["failed"]["n2"]
    assert sorted(cluster.nodes()) == ["m1", "n1", "n3"]
    workers = cluster.inventory.read_text().split("standby:")[0]
    assert "n1:" in workers
    assert "n2:" not in workers


def test_a_plan_changes_nothing(cluster: Cluster) -> None:
    before = state_of(cluster)
    done = cluster.scaler("add-node", *WORKERS, "--cluster", NAME, "--plan")
    assert done.status == 0, done.err
    assert f"Plan: add-node on cluster {NAME}" in done.out
    assert re.search("Not changed: .*the load balancers", done.out), done.out
    assert state_of(cluster) == before


def test_without_a_terminal_yes_is_needed(cluster: Cluster) -> None:
    done = cluster.scaler("add-node", "n1", "--cluster", NAME)
    assert (done.status, "use --yes" in done.err) == (3, True)
    assert sorted(cluster.nodes()) == ["m1"]


@pytest.fixture
def release(cluster: Cluster, tmp_path: Path) -> Path:
    """The directory of the cluster's Kubernetes in a store of the test's own; the machine's has other versions too."""
    source, store = read_cluster(NAME).settings.binaries, tmp_path / "store"
    shutil.copytree(source, store, copy_function=os.symlink)
    cluster.variables.write_text(cluster.variables.read_text().replace(f"binaries: {source}", f"binaries: {store}"))
    return store / "kubernetes" / f"v{cluster.kubernetes}"


def test_a_wrong_byte_in_a_binary_stops_everything(cluster: Cluster, release: Path) -> None:
    kubelet = release / "linux-amd64" / "kubelet"
    content = bytearray(kubelet.read_bytes())
    kubelet.unlink()
    content[len(content) // 2] ^= 1
    kubelet.write_bytes(content)
    before = state_of(cluster)
    code, envelope = cluster.add(*WORKERS)
    assert (code, envelope["error"]["kind"]) == (8, "integrity")
    assert "kubelet does not match the manifest" in envelope["error"]["message"]
    assert state_of(cluster) == before


def test_a_version_too_old_for_the_clusters_is_refused(cluster: Cluster, release: Path) -> None:
    has = cluster.kubernetes
    major, minor = map(int, has.split(".")[:2])
    old = f"{major}.{minor - 4}.0"
    cluster.variables.write_text(cluster.variables.read_text().replace(f'"{has}"', f'"{old}"'))
    manifest = cluster.where.inventory / "binaries.sha256"
    digests = manifest.read_text()
    older = release.with_name(f"v{old}")
    shutil.rmtree(older, ignore_errors=True)
    older.symlink_to(release)
    manifest.write_text(digests + digests.replace(f"v{has}", f"v{old}"))
    try:
        code, envelope = cluster.add("n1")
    finally:
        manifest.write_text(digests)
    assert code == 4
    assert f"{old} does not match the cluster's API server {has}" in envelope["error"]["message"]


def test_an_api_that_is_down_refuses(cluster: Cluster) -> None:
    master = cluster.hosts["m1"]
    before = digests_of(cluster, "n1")
    master.exec(["systemctl", "stop", "kube-apiserver"])
    try:
        code, envelope = cluster.add("n1")
    finally:
        master.exec(["systemctl", "start", "kube-apiserver"])
        wait_until(lambda: _answers(cluster), "the API answers again", timeout=60)
    assert (code, envelope["error"]["kind"]) == (7, "unreachable")
    assert "the API server does not answer" in envelope["error"]["message"]
    assert digests_of(cluster, "n1") == before


def _answers(cluster: Cluster) -> bool:
    try:
        return cluster.kubectl("get", "--raw", "/readyz") == "ok"
    except ProcessError:
        return False


def test_a_name_that_is_another_machines_node_is_refused(cluster: Cluster) -> None:
    ghost: dict[str, Any] = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "ghost"}}
    condition = {"type": "Ready", "status": "True", "reason": "Test", "message": "another machine"}
    ghost["status"] = {"nodeInfo": _node_info("0123456789abcdef0123456789abcdef"), "conditions": [condition]}
    cluster.kubectl("create", "-f", "-", stdin=json.dumps(ghost))
    text = cluster.inventory.read_text()
    cluster.inventory.write_text("".join(line for line in text.splitlines(keepends=True) if "n4:" not in line))
    try:
        key = str(cluster.where.client_key)
        code, envelope = cluster.add(str(cluster.hosts["n4"].address), "--name", "ghost", "--key", key)
    finally:
        cluster.kubectl("delete", "node", "ghost")
    assert code == 4
    assert "node ghost exists and is another machine" in envelope["error"]["message"]


def _node_info(machine: str) -> dict[str, str]:
    names = ("systemUUID", "bootID", "kernelVersion", "osImage", "containerRuntimeVersion", "kubeletVersion")
    more = ("kubeProxyVersion", "operatingSystem", "architecture")
    return {"machineID": machine, **dict.fromkeys((*names, *more), "")}
