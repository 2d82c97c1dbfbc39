"""Objects as the API returns them, for tests of what a drain does."""

from __future__ import annotations

from typing import Any

from scaler.drain.forecast.forecast import Forecast, forecast
from scaler.drain.forecast.obstacles import Cause, blocker_of
from scaler.model.drain import Drain
from scaler.model.pods import Pod
from scaler.model.state import Node
from scaler.model.workload import BatchJob, Budget, PersistentVolume, Workload
from tests.fakes import kube

HOSTNAME = "kubernetes.io/hostname"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def node(name: str, has: dict[str, str] | None = None, labels: dict[str, str] | None = None, **more: Any) -> Node:
    data = kube.node(name, labels={HOSTNAME: name, **(labels or {})}, **more)
    data["status"]["allocatable"] = {"cpu": "2", "memory": "4Gi", "pods": "110", **(has or {})}
    return Node.model_validate(data)


def pod(name: str, owner: str = "ReplicaSet/web", on: str = "n1", cpu: str = "", **spec: Any) -> Pod:
    kind, _, parent = owner.partition("/")
    reference = {"kind": kind, "name": parent, "uid": parent, "controller": True, "apiVersion": spec.pop("api", "x/v1")}
    metadata = {
        "name": name,
        "namespace": "a",
        "uid": name,
        "ownerReferences": [reference] if owner else [],
        "labels": {"app": parent},
        **spec.pop("metadata", {}),
    }
    ready = {"type": "Ready", "status": str(spec.pop("ready", True))}
    status = {"phase": spec.pop("phase", "Running"), "conditions": [ready]}
    requests = {**({"cpu": cpu} if cpu else {}), **spec.pop("wants", {})}
    spec = {"nodeName": on, "containers": [{"resources": {"requests": requests}}], **spec}
    return Pod.model_validate({"metadata": metadata, "spec": spec, "status": status})


def claimed(name: str) -> list[dict[str, Any]]:
    return [{"name": "v", "persistentVolumeClaim": {"claimName": name}}]


def terms(key: str, *values: str) -> dict[str, Any]:
    return {"nodeSelectorTerms": [{"matchExpressions": [{"key": key, "operator": "In", "values": list(values)}]}]}


def volume(claim: str, key: str, *values: str, phase: str = "Bound") -> PersistentVolume:
    spec = {"claimRef": {"namespace": "a", "name": claim}, "nodeAffinity": {"required": terms(key, *values)}}
    return PersistentVolume.model_validate(
        {"metadata": {"name": f"pv-{claim}"}, "spec": spec, "status": {"phase": phase}}
    )


def budget(name: str, *, desired: int, expected: int, healthy: int | None = None, **more: Any) -> Budget:
    healthy = expected if healthy is None else healthy
    status = {
        "observedGeneration": 1,
        "desiredHealthy": desired,
        "expectedPods": expected,
        "currentHealthy": healthy,
        "disruptionsAllowed": max(0, healthy - desired),
        **more.pop("status", {}),
    }
    metadata = {"name": name, "namespace": "a", **more.pop("metadata", {})}
    spec = {"selector": {"matchLabels": {"app": "web"}}, **more}
    return Budget.model_validate({"metadata": metadata, "spec": spec, "status": status})


def job(name: str, failed: int = 0, **spec: Any) -> BatchJob:
    return BatchJob.model_validate(
        {"metadata": {"name": name, "uid": name}, "spec": spec, "status": {"failed": failed}}
    )


def predict(*objects: object, leaving: tuple[str, ...] = ("n1",), **options: Any) -> Forecast:
    """Return the forecast for a cluster with ``objects``, and with the nodes n1 and n2 unless these are among them."""

    def of(kind: type) -> list[Any]:
        return [each for each in objects if isinstance(each, kind)]

    nodes = {each.name: each for each in (node("n1"), node("n2"), *of(Node))}
    pods = {name: [each for each in of(Pod) if each.spec.node == name] for name in nodes}
    workload = Workload([*nodes.values()], pods, of(PersistentVolume), of(Budget), of(BatchJob))
    return forecast(workload, leaving, Drain(**options))


def refused(result: Forecast) -> list[tuple[str, str]]:
    return [(Cause(each.cause).name, blocker_of(each)) for each in result.obstacles]
