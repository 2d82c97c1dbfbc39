"""A node joins a cluster with faults of its own: a kubelet without a serving certificate, an API without a server."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest

from scaler.lab.tools import wait_until

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab


def requests(cluster: Cluster) -> list[str]:
    """Return the requests for a serving certificate of n1 that wait."""
    data = json.loads(cluster.kubectl("get", "csr", "-o", "json"))["items"]
    return [
        each["metadata"]["name"]
        for each in data
        if each["spec"]["username"] == "system:node:n1" and not each["status"].get("conditions")
    ]


# As metrics-server leaves it behind.
SERVICE: dict[str, Any] = {
    "apiVersion": "apiregistration.k8s.io/v1",
    "kind": "APIService",
    "metadata": {"name": "v1beta1.gone.example.com"},
    "spec": {
        "group": "gone.example.com",
        "version": "v1beta1",
        "service": {"namespace": "default", "name": "gone"},
        "groupPriorityMinimum": 100,
        "versionPriority": 100,
        "insecureSkipTLSVerify": True,
    },
}


@pytest.fixture(scope="module")
def silent(cluster: Cluster) -> Iterator[Cluster]:
    """The cluster with one worker, whose request for a serving certificate waits for approval."""
    cluster.have_workers("n1")
    lose = "rm /var/lib/kubelet/pki/kubelet-server*; systemctl restart kubelet"
    cluster.hosts["n1"].exec(["sh", "-c", lose])
    wait_until(lambda: bool(requests(cluster)), "the kubelet requests a certificate", timeout=60)
    cluster.kubectl("wait", "--for=condition=Ready", "node/n1", "--timeout=60s")
    try:
        yield cluster
    finally:
        cluster.kubectl("certificate", "approve", *requests(cluster))
        cluster.kubectl("delete", "apiservices", SERVICE["metadata"]["name"], "--ignore-not-found")


def test_lint_names_the_request_and_how_to_approve_it(silent: Cluster) -> None:
    done = silent.scaler("lint", "n1", "--cluster", silent.where.name, "--output", "json")
    found = [each for each in json.loads(done.out)["data"]["findings"] if each["check"] == "serving"]
    assert [each["host"] for each in found] == ["n1"], done.out
    assert found[0]["instead"].partition(" -- certificate approve ")[2] in requests(silent)


def test_a_node_joins_though_the_only_worker_cannot_be_its_peer(silent: Cluster) -> None:
    # The namespace in which n1 was tested is deleted in the background, and the APIService would block that.
    wait_until(lambda: "scaler-verify" not in silent.kubectl("get", "namespaces"), "it is deleted", timeout=60)
    silent.kubectl("create", "-f", "-", stdin=json.dumps(SERVICE))
    code, envelope = silent.add("n2")
    assert (code, envelope["data"]["added"]) == (0, ["n2"]), envelope
    assert " -- certificate approve" in envelope["data"]["later"]["n1"]
    assert "scaler-verify" not in silent.kubectl("get", "namespaces")


def test_verify_warns_of_the_same_node(silent: Cluster) -> None:
    done = silent.scaler("verify", "n2", "--checks", "join", "--cluster", silent.where.name, "--output", "json")
    envelope = json.loads(done.out)
    assert (done.status, envelope["data"]["passed"]) == (0, ["n2"]), envelope
    assert " -- certificate approve" in envelope["data"]["later"]["n1"]
