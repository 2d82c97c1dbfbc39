"""Manifests of workloads, without their namespace."""

from __future__ import annotations

from typing import Any

from tests.unit.workloads import HOSTNAME, REQUIRED

Json = dict[str, Any]
ZONE = "topology.kubernetes.io/zone"
RECREATE = {"type": "Recreate"}


def manifest(version: str, kind: str, name: str, **spec: Any) -> Json:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def pod_template(app: str, cpu: str = "100m", annotations: Json | None = None, **spec: Any) -> Json:
    container = {"name": "main", "image": "none", "resources": {"requests": {"cpu": cpu}}}
    metadata = {"labels": {"app": app}, "annotations": annotations or {}}
    return {"metadata": metadata, "spec": {"containers": [container], **spec}}


def deployment(app: str, replicas: int = 1, strategy: Json | None = None, **pod: Any) -> Json:
    spec = {"replicas": replicas, "selector": selector(app), "strategy": strategy or {}}
    return manifest("apps/v1", "Deployment", app, template=pod_template(app, **pod), **spec)


def stateful_set(app: str, replicas: int = 1, **pod: Any) -> Json:
    spec = {"replicas": replicas, "selector": selector(app), "serviceName": app}
    return manifest("apps/v1", "StatefulSet", app, template=pod_template(app, **pod), **spec)


def daemon_set(app: str, **pod: Any) -> Json:
    return manifest("apps/v1", "DaemonSet", app, selector=selector(app), template=pod_template(app, "10m", **pod))


def owned_by(body: Json, version: str, kind: str, name: str) -> Json:
    """Return ``body`` with a custom resource as its controller. No CRD exists, so nothing collects it."""
    owner = {"apiVersion": version, "kind": kind, "name": name, "uid": f"{kind}-{name}", "controller": True}
    return {**body, "metadata": {**body["metadata"], "ownerReferences": [owner]}}


def pod(name: str, app: str, labels: Json | None = None, **spec: Any) -> Json:
    template = pod_template(app, **spec)
    metadata = {"name": name, "labels": {"app": app, **(labels or {})}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]}


def budget(app: str, name: str = "", **spec: Any) -> Json:
    return manifest("policy/v1", "PodDisruptionBudget", name or app, **{"selector": selector(app), **spec})


def quota(**hard: str) -> Json:
    return manifest("v1", "ResourceQuota", "team", hard=hard)


def selector(app: str) -> Json:
    return {"matchLabels": {"app": app}}


def rolling(max_surge: int | str, max_unavailable: int | str) -> Json:
    return {"rollingUpdate": {"maxSurge": max_surge, "maxUnavailable": max_unavailable}}


def apart(app: str, topology: str = HOSTNAME) -> Json:
    return {"podAntiAffinity": {REQUIRED: [{"topologyKey": topology, "labelSelector": selector(app)}]}}


def spread(app: str, topology: str = HOSTNAME, **more: Any) -> list[Json]:
    rule = {"maxSkew": 1, "topologyKey": topology, "whenUnsatisfiable": "DoNotSchedule", "labelSelector": selector(app)}
    return [rule | more]


def on_disk(*names: str) -> list[Json]:
    return [{"name": name, "emptyDir": {}} for name in names]


def in_memory(*names: str) -> list[Json]:
    return [{"name": name, "emptyDir": {"medium": "Memory"}} for name in names]


def host_paths(*paths: str) -> list[Json]:
    return [{"name": f"host-{number}", "hostPath": {"path": path}} for number, path in enumerate(paths)]


def claim(name: str) -> list[Json]:
    """Return the volume of a claim; it is ReadWriteOnce if its name begins with "rwo", and else ReadWriteMany."""
    return [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]
