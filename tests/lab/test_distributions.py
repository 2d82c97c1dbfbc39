"""Hosts as Debian 13, Ubuntu and the RHEL family make them, and a CA as openssl makes it, from the first master on."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.clients.local.process import run
from scaler.lab import lab
from scaler.lab.tools import wait_until
from tests.lab.conftest import NAME, create_hosts

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

# systemd-resolved's stub is the name server, and the real one stands in a file of its own.
STUB = """\
mkdir -p /run/systemd/resolve
echo "nameserver $1" > /run/systemd/resolve/resolv.conf
echo 'nameserver 127.0.0.53' > /etc/resolv.conf
"""
# HAProxy's package makes no /run/haproxy, and SELinux keeps it from other ports than the usual ones.
RHEL = """\
systemctl stop haproxy
ln -s /dev/null /etc/tmpfiles.d/haproxy.conf
rm -rf /run/haproxy
echo 'echo Enforcing' > /usr/local/bin/getenforce
echo 'echo "$1 --> off"' > /usr/local/bin/getsebool
chmod +x /usr/local/bin/get*
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Hosts on which nothing of a cluster stands yet."""
    name = f"{NAME}-others"
    try:
        up = ("--debian", "13", "--set", "coredns_forward=/etc/resolv.conf")
        cluster = create_hosts(name, tmp_path_factory.mktemp("state"), *up)
        pki = cluster.where.inventory / "pki"
        pki.mkdir(mode=0o700)
        # Without key usage, which Python 3.13 wants of a CA by default.
        pair = ("-keyout", str(pki / "ca.key"), "-out", str(pki / "ca.crt"))
        run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=ca", "-days", "3650", *pair])
        yield cluster
    finally:
        lab.down(name)


def test_the_first_master_comes_up_behind_a_confined_haproxy(cluster: Cluster) -> None:
    balancer = cluster.hosts["lb1"]
    for host in cluster.hosts.values():
        host.exec(["sh", "-ec", STUB, "sh", str(balancer.address)])
    balancer.exec(["sh", "-ec", RHEL])
    code, envelope = cluster.change("init")
    assert code != 0
    assert "setsebool -P haproxy_connect_any on" in json.dumps(envelope["error"])
    balancer.exec(["sed", "-i", "s/off/on/", "/usr/local/bin/getsebool"])
    code, envelope = cluster.change("init")
    assert code == 0, envelope["error"]


def test_haproxy_starts_after_a_reboot(cluster: Cluster) -> None:
    cluster.hosts["lb1"].reboot()
    wait_until(lambda: "m1" in cluster.kubectl("get", "nodes"), "the API answers through lb1", timeout=60)


def test_no_pod_gets_the_stub_as_its_name_server(cluster: Cluster) -> None:
    code, envelope = cluster.add("n1")
    assert code == 0, envelope["error"]
    # CoreDNS ends where it is its own name server.
    cluster.kubectl("rollout", "restart", "deployment/coredns", "-n", "kube-system")
    cluster.kubectl("rollout", "status", "deployment/coredns", "-n", "kube-system", "--timeout=90s")


def test_a_distributions_runtime_is_configured_with_the_directory_of_its_plugins(cluster: Cluster) -> None:
    lines = [line for line in cluster.variables.read_text().splitlines() if not line.startswith(("cni_", "runc_"))]
    text = "\n".join(line for line in lines if not line.startswith(("containerd_version", "runtime_source"))) + "\n"
    cluster.variables.write_text(text)
    before = cluster.tree("n2")
    code, envelope = cluster.add("n2")
    assert code == 4, envelope
    assert "cni_bin_dir: /usr/lib/cni" in json.dumps(envelope["error"])
    assert cluster.tree("n2") == before
    cluster.variables.write_text(text + "cni_bin_dir: /usr/lib/cni\n")
    code, envelope = cluster.add("n2")
    assert (code, envelope["data"]["added"]) == (0, ["n2"]), envelope["error"]


@pytest.mark.parametrize(
    ("path", "old", "new", "unit", "reason"),
    [
        ("/var/lib/kubelet/config.yaml", "cgroupDriver: cgroupfs", "cgroupDriver: systemd", "kubelet", "cgroup"),
        (
            "/etc/containerd/config.toml",
            "SystemdCgroup = false",
            "SystemdCgroup = true",
            "containerd",
            "systemd cgroup",
        ),
    ],
)
def test_a_runtime_before_containerd_2_needs_the_kubelets_cgroup_driver(
    cluster: Cluster, path: str, old: str, new: str, unit: str, reason: str
) -> None:
    host = cluster.hosts["n2"]
    host.exec(["sed", "-i.kept", f"s/{old}/{new}/", path])
    host.exec(["systemctl", "restart", unit])
    cluster.kubectl("wait", "--for=condition=Ready", "node/n2", "--timeout=60s")
    argv = ("verify", "n2", "--checks", "cgroup,pod-life", "--timeout", "30", "--output", "json")
    checks = json.loads(cluster.scaler(*argv, "--cluster", cluster.where.name).out)["data"]["nodes"][0]["checks"]
    host.exec(["sh", "-ec", f"mv {path}.kept {path}; systemctl restart {unit}"])
    assert reason in " ".join(each["reason"] for each in checks if each["outcome"] == "failed")
