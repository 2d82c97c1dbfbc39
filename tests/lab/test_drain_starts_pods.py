"""A worker is removed while the cluster cannot start pods: before the drain, and in the middle of it."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest

from scaler.lab.images import BUSYBOX_TAG
from scaler.lab.tools import wait_until

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

WEBHOOK = "uninstalled.example.com"
REPLICAS = 4


def webhook(namespaces: dict[str, Any]) -> dict[str, Any]:
    """Return the webhook of a policy engine that was uninstalled, for pods in the selected ``namespaces``."""
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
    service = {"namespace": "default", "name": "uninstalled", "path": "/"}
    hook = {
        "name": WEBHOOK,
        "rules": [rule],
        "failurePolicy": "Fail",
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        "namespaceSelector": namespaces,
        "clientConfig": {"service": service},
    }
    return {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": "uninstalled"},
        "webhooks": [hook],
    }


def create(cluster: Cluster, *objects: dict[str, Any]) -> None:
    document = {"apiVersion": "v1", "kind": "List", "items": objects}
    cluster.kubectl("apply", "-f", "-", stdin=json.dumps(document))


def ready(cluster: Cluster) -> int:
    data = json.loads(cluster.kubectl("get", "deployment", "web", "-o", "json"))
    return int(data["status"].get("readyReplicas", 0))


def evicted(cluster: Cluster) -> bool:
    """Return whether the removal has evicted a pod of the Deployment."""
    pods = json.loads(cluster.kubectl("get", "pods", "-l", "app=web", "-o", "json"))["items"]
    return len(pods) < REPLICAS or any("deletionTimestamp" in pod["metadata"] for pod in pods)


@pytest.fixture(scope="module")
def served(cluster: Cluster) -> Iterator[Cluster]:
    """The cluster with two workers and a Deployment on both."""
    cluster.have_workers("n1", "n2")
    spread = {
        "maxSkew": 1,
        "topologyKey": "kubernetes.io/hostname",
        "whenUnsatisfiable": "ScheduleAnyway",
        "labelSelector": {"matchLabels": {"app": "web"}},
    }
    container = {"name": "web", "image": BUSYBOX_TAG, "command": ["sleep", "100000"]}
    pod = {
        "terminationGracePeriodSeconds": 0,
        "topologySpreadConstraints": [spread],
        "containers": [{**container, "imagePullPolicy": "IfNotPresent"}],
    }
    spec = {
        "replicas": REPLICAS,
        "selector": {"matchLabels": {"app": "web"}},
        "template": {"metadata": {"labels": {"app": "web"}}, "spec": pod},
    }
    create(cluster, {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec})
    wait_until(lambda: ready(cluster) == REPLICAS, "the Deployment runs", timeout=60)
    try:
        yield cluster
    finally:
        cluster.kubectl("delete", "deployment/web", "--wait=false")
        cluster.kubectl("delete", "validatingwebhookconfigurations", "uninstalled", "--ignore-not-found")


def test_where_no_pod_can_start_none_is_evicted(served: Cluster) -> None:
    create(served, webhook({}))
    code, envelope = served.change("remove-node", "n2", "--timeout", "10s")
    assert code == 9, envelope
    assert WEBHOOK in envelope["data"]["failed"]["n2"]
    assert not evicted(served)
    assert "unschedulable" not in served.nodes()["n2"]["spec"]


def test_pods_that_do_not_start_elsewhere_fail_the_removal_and_the_node_is_uncordoned(served: Cluster) -> None:
    create(served, webhook({"matchExpressions": [{"key": "app", "operator": "NotIn", "values": ["scaler-verify"]}]}))
    code, envelope = served.change("remove-node", "n2", "--timeout", "10s")
    assert code == 9, envelope
    why = envelope["data"]["failed"]["n2"]
    assert "default/web-" in why
    assert WEBHOOK in why
    assert "unschedulable" not in served.nodes()["n2"]["spec"]


def test_once_the_webhook_is_deleted_the_same_command_removes_the_node(served: Cluster) -> None:
    served.kubectl("delete", "validatingwebhookconfigurations", "uninstalled", "--ignore-not-found")
    # The controller's next try may be minutes away, also for a pod of CoreDNS that the last drain has evicted.
    for namespace, name in (("default", "web"), ("kube-system", "coredns")):
        served.kubectl(f"--namespace={namespace}", "rollout", "restart", f"deployment/{name}")
        served.kubectl(f"--namespace={namespace}", "rollout", "status", f"deployment/{name}", "--timeout=2m")
    code, envelope = served.change("remove-node", "n2")
    assert (code, envelope["data"]["removed"]) == (0, ["n2"]), envelope
    assert ready(served) == REPLICAS
