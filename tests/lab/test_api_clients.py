"""Who depends on one master is found before it leaves, and an etcd that cannot be queried is not called lost."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest

from scaler.lab.tools import wait_until
from tests.lab.masters import Masters

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

# Not for its own sake: it begins with the masters of the tests that measure.
pytestmark = [pytest.mark.lab, pytest.mark.alone]

FILES = ("/var/lib/kubelet/kubeconfig", "/etc/kubernetes/kube-proxy.kubeconfig")
LEAVES = ("remove-master", "m2", "--allow-even", "--plan")
WORKER = "m4"


def read(cluster: Cluster, *argv: str) -> dict[str, Any]:
    """Run scaler and return its envelope."""
    done = cluster.scaler(*argv, "--cluster", cluster.where.name, "--output", "json")
    assert done.out, done.err
    envelope: dict[str, Any] = json.loads(done.out)
    return envelope


@pytest.fixture(scope="module")
def two(fronted: Cluster) -> Iterator[Cluster]:
    """Two masters, and a worker on a host that waits for a master."""
    Masters(fronted).at(2)
    code, envelope = fronted.add(WORKER)
    assert code == 0, envelope["error"]
    yield fronted
    code, envelope = fronted.change("remove-node", WORKER, "--keep-binaries")
    assert code == 0, envelope


def test_a_master_that_a_worker_uses_directly_leaves_only_once_the_worker_is_moved(two: Cluster) -> None:
    worker, m2 = two.hosts[WORKER], two.hosts["m2"].address

    def direct() -> list[tuple[str, str]]:
        clients = read(two, "status")["data"]["api_clients"]
        return sorted((each["host"], each["component"]) for each in clients if each["master"] == "m2")

    assert direct() == []
    worker.exec(["sed", "-i", f"s#server: .*#server: https://{m2}:6443#", *FILES])
    worker.exec(["systemctl", "restart", "kubelet", "kube-proxy"])
    both = [(WORKER, "kube-proxy"), (WORKER, "kubelet")]
    wait_until(lambda: direct() == both, "both are connected to m2", timeout=60)
    findings = read(two, "lint", WORKER)["data"]["findings"]
    assert {each["file"] for each in findings if each["check"] == "endpoint"} == set(FILES)
    refused = read(two, *LEAVES)
    assert refused["exit_code"] == 5, refused
    assert all(f"of {WORKER}: {file} has server: https://{m2}:6443" in refused["error"]["message"] for file in FILES)
    # What it says to do is what helps.
    command = refused["error"]["hint"].partition(": scaler ")[2].partition("; then")[0]
    moved = two.scaler(*command.split(), "--yes")
    assert moved.status == 0, moved.out + moved.err
    assert read(two, *LEAVES)["exit_code"] == 0


def test_without_etcdctl_etcd_is_unknown_and_without_quorum_it_is_lost(two: Cluster) -> None:
    masters = [two.hosts[name] for name in ("m1", "m2")]
    for host in masters:
        host.exec(["mv", "/usr/local/bin/etcdctl", "/usr/local/bin/etcdctl.away"])
    try:
        seen, refused = read(two, "status")["data"], read(two, *LEAVES)
    finally:
        for host in masters:
            host.exec(["mv", "/usr/local/bin/etcdctl.away", "/usr/local/bin/etcdctl"])
    assert [member["healthy"] for member in seen["etcd"]["members"]] == [None, None]
    assert "etcd: quorum is unknown: 2 of 2 voting members could not be queried" in {
        p["message"] for p in seen["problems"]
    }
    assert (refused["exit_code"], "scaler restore" in refused["error"]["hint"]) == (5, False), refused
    two.hosts["m2"].exec(["systemctl", "stop", "etcd"])
    try:
        seen, refused = read(two, "status")["data"], read(two, *LEAVES)
    finally:
        two.hosts["m2"].exec(["systemctl", "start", "etcd"])
    assert [member["state"] for member in seen["etcd"]["members"]] == ["no-leader", "stopped"]
    assert (refused["exit_code"], "scaler restore" in refused["error"]["hint"]) == (5, True), refused
