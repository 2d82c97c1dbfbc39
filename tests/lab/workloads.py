"""Applications on a lab's cluster."""

from __future__ import annotations

import json
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import pytest

from scaler.lab.images import BUSYBOX_TAG
from tests.unit.workloads import terms

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

MARK = {"test": "workloads"}
Json = dict[str, Any]


@pytest.fixture
def two(cluster: Cluster) -> Iterator[Cluster]:
    """The cluster with the workers n1 and n2; what a test creates is deleted afterwards."""
    cluster.have_workers("n1", "n2")
    yield cluster
    cluster.kubectl("delete", "deployments,jobs,pdb,pods,pvc,pv", "-l", "test=workloads")


def manifest(version: str, kind: str, name: str, **spec: Any) -> Json:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "labels": MARK}, "spec": spec}


def template(name: str, cpu: str = "0", **spec: Any) -> Json:
    container = {
        "name": "main",
        "image": BUSYBOX_TAG,
        "command": ["sleep", "9999"],
        "resources": {"requests": {"cpu": cpu}},
    }
    spec = {"terminationGracePeriodSeconds": 0, "containers": [container], **spec}
    return {"metadata": {"labels": {"app": name, **MARK}}, "spec": spec}


def deployment(name: str, **spec: Any) -> Json:
    return manifest(
        "apps/v1", "Deployment", name, selector={"matchLabels": {"app": name}}, template=template(name, **spec)
    )


def budget(name: str, app: str, **spec: Any) -> Json:
    return manifest("policy/v1", "PodDisruptionBudget", name, selector={"matchLabels": {"app": app}}, **spec)


def create(cluster: Cluster, *objects: Json) -> None:
    cluster.kubectl("create", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


def places(cluster: Cluster, app: str) -> list[str]:
    """Return the nodes on which pods of ``app`` are Ready."""
    items = json.loads(cluster.kubectl("get", "pods", "-l", f"app={app}", "-o", "json"))["items"]
    ready = [pod for pod in items if any(each["ready"] for each in pod["status"].get("containerStatuses", ()))]
    return [pod["spec"]["nodeName"] for pod in ready]


def create_volume(cluster: Cluster, name: str, key: str, *nodes: str) -> None:
    size, common = {"storage": "1Mi"}, {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
    where = {"hostPath": {"path": f"/srv/{name}"}, "nodeAffinity": {"required": terms(key, *nodes)}}
    create(
        cluster,
        manifest("v1", "PersistentVolume", name, capacity=size, **where, **common),
        manifest("v1", "PersistentVolumeClaim", name, volumeName=name, resources={"requests": size}, **common),
    )
    cluster.kubectl("wait", f"pvc/{name}", "--for=jsonpath={.status.phase}=Bound")


@contextmanager
def existing(cluster: Cluster, *objects: dict[str, Any]) -> Iterator[None]:
    text = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
    cluster.kubectl("create", "-f", "-", stdin=text)
    try:
        yield
    finally:
        cluster.kubectl("delete", "-f", "-", stdin=text)
