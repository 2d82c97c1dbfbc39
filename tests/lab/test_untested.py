"""A node joins a cluster that is full, partly broken, or creates no test pods."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest

from scaler.session.session import read_cluster
from tests.lab.workloads import existing
from tests.messages import naming

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab


def filler(cluster: Cluster, node: str) -> dict[str, Any]:
    """Return a pod that requests all the CPU that ``node`` has left."""

    def milli(cpu: str) -> int:
        return int(cpu[:-1]) if cpu.endswith("m") else 1000 * int(cpu)

    on_node = f"--field-selector=spec.nodeName={node},status.phase!=Failed,status.phase!=Succeeded"
    used = cluster.kubectl("get", "pods", "-A", on_node, "-o=jsonpath={..spec.containers[*].resources.requests.cpu}")
    left = milli(cluster.nodes()[node]["status"]["allocatable"]["cpu"]) - sum(map(milli, used.split()))
    image = read_cluster(cluster.where.name).settings.verify_image
    main = {
        "name": "main",
        "image": image,
        "command": ["sleep", "3600"],
        "resources": {"requests": {"cpu": f"{left}m"}},
    }
    spec = {"nodeName": node, "containers": [main], "terminationGracePeriodSeconds": 1}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": f"filler-{node}"}, "spec": spec}


def test_a_node_that_no_old_node_can_test_waits_for_consent(cluster: Cluster) -> None:
    cluster.have_workers()
    with existing(cluster, filler(cluster, "m1")):
        cluster.kubectl("wait", "--for=condition=Ready", "pod/filler-m1", "--timeout=60s")
        code, envelope = cluster.add("n1")
        assert (code, cluster.nodes()["n1"]["spec"].get("unschedulable")) == (9, True), envelope
        assert naming("m1", "OutOfcpu") in envelope["data"]["warnings"]
        code, envelope = cluster.change("runs", "resume", envelope["data"]["run"], "--allow-untested")
    assert (code, envelope["data"]["added"]) == (0, ["n1"]), envelope
    assert envelope["data"]["later"] == {"n1": naming("reaches-old-node", "scaler verify n1")}
    assert not cluster.nodes()["n1"]["spec"].get("unschedulable")


def test_verify_runs_what_it_can_while_the_other_nodes_are_full(cluster: Cluster) -> None:
    cluster.have_workers("n1")
    with existing(cluster, filler(cluster, "m1")):
        done = cluster.scaler("verify", "n1", "--cluster", cluster.where.name, "--output", "json")
    (node,) = json.loads(done.out)["data"]["nodes"]
    outcomes = {each["check"]: each["outcome"] for each in node["checks"]}
    assert (done.status, outcomes["probe-liveness"], outcomes["reaches-old-node"]) == (1, "passed", "not run"), done.out


def test_the_network_of_an_old_node_fails_no_new_one(cluster: Cluster) -> None:
    cluster.have_workers("n1")
    rule = ["FORWARD", "-t", "mangle", "-j", "DROP"]
    cluster.hosts["n1"].exec(["iptables", "-I", *rule])
    try:
        # The first old node that runs its pod becomes the peer. A full master makes sure that it is n1.
        with existing(cluster, filler(cluster, "m1")):
            code, envelope = cluster.add("n2", "--allow-untested")
    finally:
        cluster.hosts["n1"].exec(["iptables", "-D", *rule])
    assert (code, "n2" in envelope["data"]["later"]) == (0, True), envelope
    assert naming("n1", "network") in envelope["data"]["warnings"]


def test_a_node_joins_untested_while_a_webhook_waits_for_one(cluster: Cluster) -> None:
    cluster.have_workers()
    hook = {
        "name": "policy.example.com",
        "clientConfig": {"service": {"namespace": "kube-system", "name": "policy"}},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    kind = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration"}
    with existing(cluster, {**kind, "metadata": {"name": "policy"}, "webhooks": [hook]}):
        code, envelope = cluster.add("n1")
        assert (code, envelope["error"]["hint"]) == (4, naming("verify_pods.namespace", "--allow-untested"))
        code, envelope = cluster.add("n1", "--allow-untested")
        assert cluster.kubectl("-n", "kube-system", "get", "deploy/coredns", "-o=jsonpath={..readyReplicas}") == "2"
    assert (code, envelope["data"]["later"]) == (0, {"n1": naming("webhook", "scaler verify n1")}), envelope
    assert cluster.scaler("verify", "n1", "--checks", "join", "--cluster", cluster.where.name).status == 0
