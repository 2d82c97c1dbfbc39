"""A worker gets its binaries from a running worker; if that fails, from this machine."""

from __future__ import annotations

import json
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import pytest

from scaler.lab.tools import wait_until
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

PORT = "10270"
BINARIES = ("sh", "-c", "sha256sum /usr/local/bin/* /opt/cni/bin/* /var/lib/scaler/images/*")
# On n1: wait until scaler's server listens, and then until it has sent 20 MB.
HALF_WAY = f"""
until ss -Htin sport {PORT} | grep -q 'bytes_acked:[2-9][0-9]\\{{7,\\}}'; do sleep 0.05; done
"""
FAULTS = {
    "dies half-way": f"{HALF_WAY} pkill -KILL -f 'transfer[.]agent'",
    # In place: the server has the files open, and has verified them.
    "serves a wrong file": f"""
        until ss -Hltn sport {PORT} | grep -q .; do sleep 0.05; done
        printf wrong | dd of=/opt/cni/bin/portmap bs=1 seek=4000 conv=notrunc
    """,
}


@pytest.fixture
def cluster_with_n1(cluster: Cluster) -> Iterator[Cluster]:
    cluster.pristine()
    cluster.have_workers("n1")
    yield cluster
    cluster.pristine()


@contextmanager
def slowed(cluster: Cluster) -> Iterator[None]:
    """Let n1 send 400 Mbit/s, so that a download lasts long enough to be disturbed."""
    n1 = cluster.hosts["n1"]
    n1.exec(["tc", "qdisc", "add", "dev", "host0", "root", "tbf", "rate", "400mbit", "burst", "1mb", "latency", "50ms"])
    yield
    n1.exec(["tc", "qdisc", "delete", "dev", "host0", "root"])


def add_n3(cluster: Cluster) -> dict[str, Any]:
    code, envelope = cluster.add("n3")
    assert (code, envelope["data"]["added"]) == (0, ["n3"]), envelope
    assert envelope["data"]["plan"]["file_sources"] == {"amd64": "n1"}
    return dict(envelope["data"])


def test_a_worker_serves_the_files_and_is_not_changed(cluster_with_n1: Cluster) -> None:
    cluster, n1 = cluster_with_n1, cluster_with_n1.hosts["n1"]
    before = cluster.tree("n1")
    assert add_n3(cluster)["measures"]["payload_bytes"] == 0
    assert cluster.hosts["n3"].exec(BINARIES).out == n1.exec(BINARIES).out
    assert n1.exec(["ss", "-Hltn", "sport", PORT]).out == ""
    after = cluster.tree("n1")
    # The smoke tests have run a pod there.
    of_pods = ("/var/lib/kubelet", "/var/lib/cni", "/var/log")
    changed = [path for path in before.keys() | after.keys() if before.get(path) != after.get(path)]
    assert [path for path in changed if not path.startswith(of_pods)] == []


@pytest.mark.parametrize(("fault", "cause"), [("dies half-way", "n1"), ("serves a wrong file", "SHA-256")])
def test_a_worker_joins_with_the_right_files_although_its_source_fails(
    cluster_with_n1: Cluster, fault: str, cause: str
) -> None:
    cluster, n1 = cluster_with_n1, cluster_with_n1.hosts["n1"]
    right = n1.exec(BINARIES).out
    n1.exec(["tee", "/run/fault.sh"], stdin=FAULTS[fault])
    n1.exec(["systemd-run", "sh", "/run/fault.sh"])
    with slowed(cluster):
        data = add_n3(cluster)
    assert naming(cause, "scaler sent", "n3") in data["warnings"]
    assert data["measures"]["payload_bytes"] > 0
    assert cluster.hosts["n3"].exec(BINARIES).out == right


def test_a_firewall_between_the_hosts_costs_only_a_warning(cluster_with_n1: Cluster) -> None:
    cluster_with_n1.hosts["n1"].cut_port(int(PORT))
    assert naming("n1", "timed out", PORT, "peer_transfer: false") in add_n3(cluster_with_n1)["warnings"]


def test_the_server_ends_when_scaler_is_killed(cluster_with_n1: Cluster) -> None:
    cluster, n1 = cluster_with_n1, cluster_with_n1.hosts["n1"]
    argv = ("add-node", "n3", "--cluster", cluster.where.name, "--yes", "--output", "jsonl")
    with slowed(cluster), cluster.start(*argv) as running:
        assert running.stdout
        assert any(" left)" in json.loads(line).get("message", "") for line in running.stdout), "no progress"
        assert n1.exec(["ss", "-Hltn", "sport", PORT]).out
        running.kill()
        wait_until(lambda: not n1.exec(["ss", "-Hltn", "sport", PORT]).out, "the server has ended", timeout=15)
    add_n3(cluster)
    assert cluster.hosts["n3"].exec(["test", "-e", "/var/cache/scaler-sent"], check=False).status == 1
