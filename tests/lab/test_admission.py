"""scaler's test pods on a cluster with admission policies, a LimitRange and quotas."""

from __future__ import annotations

import json
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.local.process import ProcessError
from scaler.lab.tools import wait_until

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.long

IMAGE = "scaler.local/lab/busybox:1"
HARDENED = {
    "pods must set runAsNonRoot": "object.spec.?securityContext.?runAsNonRoot.orValue(false) == true",
    "no user is root": "object.spec.containers.all(c, c.?securityContext.?runAsNonRoot.orValue(false))",
    "read-only root": "object.spec.containers.all(c, c.?securityContext.?readOnlyRootFilesystem.orValue(false))",
    "limits": "object.spec.containers.all(c, ['cpu', 'memory'].all(r, r in c.resources.?limits.orValue({})))",
    "no wildcard toleration": "object.spec.?tolerations.orValue([]).all(t, t.?key.orValue('') != '')",
    "no nodeName": "!has(object.spec.nodeName)",
}
TEAM = {"the label team is required": "'team' in object.metadata.?labels.orValue({})"}
NOT_PRIVILEGED = {
    "not privileged": "object.metadata.labels[?'pod-security.kubernetes.io/enforce'].orValue('') != 'privileged'"
}
WEB = {
    "apiVersion": "apps/v1",
    "kind": "Deployment",
    "metadata": {"name": "web"},
    "spec": {
        "selector": {"matchLabels": {"app": "web"}},
        "template": {
            "metadata": {"labels": {"app": "web", "team": "shop"}},
            "spec": {
                "terminationGracePeriodSeconds": 0,
                "securityContext": {"runAsNonRoot": True, "runAsUser": 1000},
                "containers": [
                    {
                        "name": "web",
                        "image": IMAGE,
                        "command": ["sleep", "9999"],
                        "securityContext": {"runAsNonRoot": True, "readOnlyRootFilesystem": True},
                        "resources": {"limits": {"cpu": "300m", "memory": "32Mi"}},
                    }
                ],
            },
        },
    },
}
# The site's namespace: the restricted profile, a LimitRange, a quota, and a Service with a name that scaler also uses.
SITE = """
apiVersion: v1
kind: Namespace
metadata: {name: platform, labels: {pod-security.kubernetes.io/enforce: restricted}}
---
apiVersion: v1
kind: LimitRange
metadata: {name: sizes, namespace: platform}
spec:
  limits:
  - {type: Container, min: {cpu: 10m, memory: 20M}, max: {cpu: 200m, memory: 50M}, maxLimitRequestRatio: {cpu: 10}}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: small, namespace: platform}
spec: {hard: {pods: 6, limits.cpu: 8, limits.memory: 2Gi, services.nodeports: 0}}
---
apiVersion: v1
kind: Service
metadata: {name: verify, namespace: platform}
spec: {selector: {app: site}, ports: [{port: 80}]}
"""


def apply(cluster: Cluster, *objects: dict[str, Any]) -> None:
    cluster.kubectl("apply", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


def denied(cluster: Cluster, resource: str, name: str) -> bool:
    """Return whether the policy called ``name`` is in force."""
    probes = {"pods": ("run", "probe", f"--image={IMAGE}"), "namespaces": ("create", "namespace", "probe")}
    try:
        cluster.kubectl(*probes[resource], "--dry-run=server")
    except ProcessError as e:
        return e.completed is not None and name in e.completed.err
    return False


@contextmanager
def policy(cluster: Cluster, resource: str, rules: dict[str, str]) -> Iterator[None]:
    """Deny the creation of objects that break ``rules``, in all namespaces but kube-system."""
    name = f"site-{resource}"
    common = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": name}}
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": [resource]}
    checks = {**rules, "the probe": "object.metadata.?name.orValue('') != 'probe'"}
    validations = [{"expression": expression, "message": message} for message, expression in checks.items()]
    spec = {"matchConstraints": {"resourceRules": [rule]}, "validations": validations}
    others = {
        "matchExpressions": [{"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["kube-system"]}]
    }
    binding = {"policyName": name, "validationActions": ["Deny"], "matchResources": {"namespaceSelector": others}}
    apply(
        cluster,
        {**common, "kind": "ValidatingAdmissionPolicy", "spec": spec},
        {**common, "kind": "ValidatingAdmissionPolicyBinding", "spec": binding},
    )
    try:
        wait_until(lambda: denied(cluster, resource, name), "the policy", timeout=30)
        yield
    finally:
        cluster.kubectl("delete", "validatingadmissionpolicybinding,validatingadmissionpolicy", name)
        wait_until(lambda: not denied(cluster, resource, name), "the end of the policy", timeout=30)


@contextmanager
def verify_pods(cluster: Cluster, **settings: object) -> Iterator[None]:
    before = cluster.variables.read_text()
    cluster.variables.write_text(f"{before}verify_pods: {json.dumps(settings)}\n")
    try:
        yield
    finally:
        cluster.variables.write_text(before)


def result(cluster: Cluster, *argv: str) -> tuple[int, dict[str, Any]]:
    done = cluster.scaler(*argv, "--cluster", cluster.where.name, "--output", "json")
    return done.status, json.loads(done.out)


def outcomes(envelope: dict[str, Any], outcome: str) -> dict[str, str]:
    (node,) = envelope["data"]["nodes"]
    return {each["check"]: each["reason"] for each in node["checks"] if each["outcome"] == outcome}


@pytest.fixture(autouse=True)
def two_workers(cluster: Cluster) -> None:
    cluster.have_workers("n1", "n2")


def test_a_node_leaves_and_joins_under_policies_that_the_sites_pods_meet(cluster: Cluster) -> None:
    with policy(cluster, "pods", HARDENED), policy(cluster, "namespaces", NOT_PRIVILEGED):
        cluster.kubectl("cordon", "n1")
        apply(cluster, WEB)
        try:
            cluster.kubectl("wait", "--for=condition=Available", "deployment/web", "--timeout=25s")
            cluster.kubectl("uncordon", "n1")
            code, envelope = cluster.change("remove-node", "n2", "--keep-binaries")
            assert code == 0, envelope["error"]
            assert envelope["data"]["plan"]["steps"][0]["step"] == "pods_start"
            code, envelope = cluster.add("n2")
            assert code == 0, envelope["error"]
        finally:
            cluster.kubectl("uncordon", "n1")
            cluster.kubectl("delete", "deployment", "web")


def test_a_refusal_comes_before_the_host_is_installed_and_names_the_setting(cluster: Cluster) -> None:
    before = cluster.tree("n3")
    with policy(cluster, "pods", TEAM):
        for option in ("--plan", "--yes"):
            code, envelope = result(cluster, "add-node", "n3", option)
            assert code == 4, envelope
            assert "the label team is required" in envelope["error"]["message"]
            assert "verify_pods.labels" in envelope["error"]["hint"]
        with verify_pods(cluster, labels={"team": "platform"}):
            assert result(cluster, "add-node", "n3", "--plan")[0] == 0
            assert result(cluster, "verify", "n1", "--checks", "deployment-rolls")[0] == 0
    with policy(cluster, "namespaces", TEAM):
        code, envelope = result(cluster, "add-node", "n3", "--plan")
        assert (code, "verify_pods.namespace_labels" in envelope["error"]["hint"]) == (4, True)
        with verify_pods(cluster, namespace_labels={"team": "platform"}):
            assert result(cluster, "add-node", "n3", "--plan")[0] == 0
    assert (cluster.tree("n3"), "n3" in cluster.nodes()) == (before, False)


def test_the_sites_namespace_is_used_within_its_limits_and_stays_as_it_was(cluster: Cluster) -> None:
    def content() -> list[tuple[str, str]]:
        kinds = "pods,services,networkpolicies,deployments,statefulsets,secrets"
        items = json.loads(cluster.kubectl("get", kinds, "-n", "platform", "-o", "json"))["items"]
        items.append(json.loads(cluster.kubectl("get", "namespace", "platform", "-o", "json")))
        return [(each["metadata"]["name"], each["metadata"]["resourceVersion"]) for each in items]

    cluster.kubectl("apply", "-f", "-", stdin=SITE)
    before = content()
    try:
        with verify_pods(cluster, namespace="platform"):
            code, envelope = cluster.add("n3")
            assert code == 0, envelope["error"]
            assert content() == before
            code, envelope = result(cluster, "verify", "n3", "--peer", "n1")
        assert (code, outcomes(envelope, "failed")) == (0, {})
        not_run = outcomes(envelope, "not run")
        assert "violates PodSecurity" in not_run["host-reaches"]
        assert "NET_RAW" in not_run["full-mtu"]
        assert "quota" in not_run["node-port"]
        assert "ResourceQuota small" in not_run["deployment-rolls"]
        assert {"volumes", "cgroup-limits", "dns-service", "headless"} <= outcomes(envelope, "passed").keys()
        wait_until(lambda: content() == before, "the deletion of the test objects", timeout=60)
    finally:
        cluster.kubectl("delete", "namespace", "platform", "--wait=false")
