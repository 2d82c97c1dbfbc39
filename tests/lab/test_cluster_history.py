"""Clusters with a history: a kubelet that no longer reports, labels by hand, an expired administrator."""

from __future__ import annotations

import base64
import json
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

import pytest
import yaml

from scaler.drain.forecast.annotations import SAFE_VOLUMES
from scaler.lab.tools import wait_until
from scaler.pki.certificates import CLIENT, CertificateSubject, Pair, issue
from scaler.session.session import read_cluster
from tests.lab.conftest import NAME, running_cluster

if TYPE_CHECKING:
    from pathlib import Path

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab


def test_every_command_names_the_expired_certificate(cluster: Cluster) -> None:
    cluster.pristine()
    settings = read_cluster(NAME).settings
    path, valid = settings.admin_kubeconfig, settings.admin_kubeconfig.read_text()
    ca = Pair(*((settings.pki_dir / name).read_bytes() for name in ("ca.crt", "ca.key")))
    old = issue(ca, CertificateSubject("admin", "system:masters"), [CLIENT], datetime.now(UTC) - timedelta(days=367))
    config = yaml.safe_load(valid)
    config["users"][0]["user"] = {f"client-{k}-data": base64.b64encode(v).decode() for k, v in old._asdict().items()}
    path.write_text(yaml.safe_dump(config))
    commands = {
        "add-node n4 --plan": 4,
        "remove-node n1 --plan": 4,
        "verify": 4,
        "status": 4,
        "lint m1": 0,
        "kubectl get nodes": 1,
    }
    try:
        for command, code in commands.items():
            done = cluster.scaler(*command.split(), "--cluster", NAME)
            output = " ".join(f"{done.out} {done.err}".split())
            assert (done.status, f"{path} expired on" in output, "not ready" in output) == (code, True, False), output
    finally:
        path.write_text(valid)


def run_pod_on(cluster: Cluster, name: str) -> None:
    """Start a Deployment's pod on ``name`` that notes SIGTERM on its host, and ends only by SIGKILL."""
    container = {
        "name": "app",
        "image": read_cluster(cluster.where.name).settings.verify_image,
        "command": ["sh", "-c", "trap 'echo > /host/terminated' TERM; while true; do sleep 1; done"],
        "volumeMounts": [{"name": "host", "mountPath": "/host"}],
    }
    there = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [name]}]}
    pod = {
        "containers": [container],
        "volumes": [{"name": "host", "hostPath": {"path": "/srv"}}],
        "terminationGracePeriodSeconds": 4,
        "tolerations": [{"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}],
        "affinity": {
            "nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "preference": there}]}
        },
    }
    metadata = {"labels": {"app": "a"}, "annotations": {SAFE_VOLUMES: "host"}}
    spec = {"selector": {"matchLabels": {"app": "a"}}, "template": {"metadata": metadata, "spec": pod}}
    deployment = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "a"}, "spec": spec}
    cluster.kubectl("create", "-f", "-", stdin=json.dumps(deployment))
    cluster.kubectl("rollout", "status", "deployment/a", "--timeout=50s")
    assert node_of_pod(cluster) == name


def node_of_pod(cluster: Cluster) -> str:
    return cluster.kubectl("get", "pods", "-l", "app=a", "-o", "jsonpath={.items[*].spec.nodeName}")


def test_a_broken_worker_leaves_and_returns_with_its_labels(cluster: Cluster) -> None:
    cluster.have_workers("n1", "n2")
    run_pod_on(cluster, "n1")
    try:
        for verb, mark in (("label", "disk=ssd"), ("taint", "gpu=yes:NoSchedule"), ("annotate", "example.com/rack=4")):
            cluster.kubectl(verb, "node", "n1", mark)
        wrong_server = "sed -i s/:6443/:1/ /var/lib/kubelet/kubeconfig; systemctl restart kubelet"
        cluster.hosts["n1"].exec(["sh", "-c", wrong_server])
        wait_until(lambda: "NotReady" in cluster.kubectl("get", "node", "n1"), "n1 is NotReady", timeout=120)
        done = cluster.scaler("remove-node", "n1", "--keep-binaries", "--timeout", "40s", "-y", "-v", "--cluster", NAME)
        assert done.status == 0, done.err
        assert "disk=ssd, gpu=yes:NoSchedule, annotation example.com/rack" in done.out
        assert node_of_pod(cluster) in {"m1", "n2"}
        cluster.hosts["n1"].exec(["rm", "/srv/terminated"])
        code, result = cluster.add("n1")
        assert code == 0, result
        node = cluster.nodes()["n1"]
        assert (node["metadata"]["labels"]["disk"], node["metadata"]["annotations"]["example.com/rack"]) == ("ssd", "4")
        taint = {"key": "gpu", "value": "yes", "effect": "NoSchedule"}
        assert taint in node["spec"]["taints"]
        # The node controller removes its taint not-ready:NoExecute only in its next pass, up to 5 s after Ready.
        wait_until(lambda: cluster.nodes()["n1"]["spec"]["taints"] == [taint], "n1 has no other taint", timeout=30)
        assert "scaler-standby" not in cluster.kubectl("-n", "kube-system", "get", "configmaps")
    finally:
        cluster.kubectl("delete", "deployment/a")
        cluster.pristine()


@pytest.mark.alone
def test_a_master_whose_kubelet_has_stopped_is_replaced(tmp_path: Path) -> None:
    with running_cluster("broken", tmp_path, up=("--masters", "2", "--workers", "0")) as cluster:
        run_pod_on(cluster, "m1")
        cluster.hosts["m1"].exec(["systemctl", "stop", "kubelet"])
        wait_until(lambda: "NotReady" in cluster.kubectl("get", "node", "m1"), "m1 is NotReady", timeout=120)
        code, result = cluster.change("replace-master", "m1", "m2")
        assert code == 0, result["error"]
        assert (list(cluster.nodes()), node_of_pod(cluster)) == (["m2"], "m2")
