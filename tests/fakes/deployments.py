"""Deployments, the controller of their ReplicaSets, and kubelets that take time to start their pods.

tests/contract/drain/test_released_pods.py holds the controller to the real one.
"""

from __future__ import annotations

import copy
import math
from collections import Counter
from datetime import timedelta
from itertools import count
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Sequence

    from tests.fakes.kube import FakeKube, JsonObject

HASH = "5d8f"
MASTERS = {"m1", "m2", "m3"}
_STARTING = {"phase": "Pending", "conditions": [{"type": "Ready", "status": "False"}]}
_READY = {"phase": "Running", "podIP": "10.244.9.1", "conditions": [{"type": "Ready", "status": "True"}]}


def add_deployment(
    kube: FakeKube,
    app: str,
    nodes: Sequence[str],
    namespace: str = "default",
    strategy: JsonObject | None = None,
    **spec: Any,
) -> None:
    """Add a Deployment and its ReplicaSet, with a Ready pod on each of ``nodes``."""
    labels, name = {"app": app, "pod-template-hash": HASH}, f"{app}-{HASH}"
    parent = kube.add("Deployment", app, namespace, spec={"replicas": len(nodes), "strategy": strategy or {}})
    wanted = {"replicas": len(nodes), "selector": {"matchLabels": labels}, "template": {"spec": spec}}
    replica_set = kube.add("ReplicaSet", name, namespace, spec=wanted, status={"readyReplicas": len(nodes)})
    owner = {"apiVersion": "apps/v1", "kind": "Deployment", "name": app, "uid": parent["metadata"]["uid"]}
    replica_set["metadata"] |= {"uid": f"uid-{name}", "ownerReferences": [owner | {"controller": True}]}
    for number, node in enumerate(nodes):
        pod = kube.add_pod(
            f"{name}-{number}", node, f"ReplicaSet/{name}", namespace=namespace, labels=labels, **copy.deepcopy(spec)
        )
        pod["status"] = copy.deepcopy(_READY)


class FakeDeployments:
    """Keeps the replicas of its Deployments. By app, ``lowest`` is the fewest Ready pods, ``started`` the new ones."""

    def __init__(self, kube: FakeKube, *, start_seconds: float = 20) -> None:
        self._kube = kube
        self.start_seconds = start_seconds
        self.lowest: dict[str, int] = {}
        self.started: Counter[str] = Counter()
        # How long the container of a new pod runs before it exits, and waits as long for its restart.
        self.crash_seconds = math.inf
        self._created: dict[str, float] = {}
        self._numbers = count(100)
        kube.before_get.append(self.reconcile)
        # This controller replaces its pods itself, and not all of them.
        self._ended = kube._ended
        kube._ended = self._on_end  # type: ignore[method-assign]

    def add(self, app: str, *nodes: str, **more: Any) -> None:
        add_deployment(self._kube, app, nodes, **more)
        self.lowest[app] = len(nodes)

    def pods(self, app: str) -> list[JsonObject]:
        return [pod for pod in self._kube._all("Pod") if pod["metadata"].get("labels", {}).get("app") == app]

    def nodes(self, app: str) -> list[str]:
        self.reconcile()
        return [pod["spec"]["nodeName"] for pod in self.pods(app)]

    def reconcile(self) -> None:
        with self._kube._guard:
            for app in self.lowest:
                self._reconcile(app)

    def _on_end(self, pod: JsonObject) -> None:
        meta = pod["metadata"]
        if meta.get("labels", {}).get("app") not in self.lowest:
            self._ended(pod)
            return
        del self._kube.objects["Pod", meta["namespace"], meta["name"]]
        self.reconcile()

    def _reconcile(self, app: str) -> None:
        replica_set = self._kube.objects["ReplicaSet", "default", f"{app}-{HASH}"]
        wanted = replica_set["spec"]
        owned = [pod for pod in self.pods(app) if "pod-template-hash" in pod["metadata"]["labels"]]
        owned.sort(key=lambda pod: (not self._is_ready(pod), pod["metadata"]["name"] in self._created))
        for pod in owned[wanted["replicas"] :]:
            del self._kube.objects["Pod", "default", pod["metadata"]["name"]]
        for _ in range(len(owned), wanted["replicas"]):
            name, spec = f"{app}-{HASH}-{next(self._numbers)}", copy.deepcopy(wanted["template"]["spec"])
            owned.append(
                self._kube.add_pod(
                    name, "", f"ReplicaSet/{app}-{HASH}", labels=wanted["selector"]["matchLabels"], **spec
                )
            )
            self._kube.pod_statuses[name] = owned[-1]["status"] = _STARTING
            self.started[app] += 1
        for pod in owned[: wanted["replicas"]]:
            self._start(pod, app)
        replica_set["status"] = {"readyReplicas": sum(map(self._is_ready, owned[: wanted["replicas"]]))}
        self.lowest[app] = min(self.lowest[app], sum(map(self._is_ready, self.pods(app))))

    def _start(self, pod: JsonObject, app: str) -> None:
        name, now = pod["metadata"]["name"], self._kube.clock.monotonic()
        if not pod["spec"]["nodeName"]:
            pod["spec"]["nodeName"] = self._best_node(app)
        if not pod["spec"]["nodeName"]:
            unschedulable = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
            self._kube.pod_statuses[name] = pod["status"] = {
                **_STARTING,
                "conditions": [*_STARTING["conditions"], unschedulable],
            }
        elif name in self._created and self.crash_seconds < math.inf:
            self._crash(pod, now - self._created[name] - self.start_seconds)
        elif name in self._kube.pod_statuses:
            self._kube.pod_statuses[name] = pod["status"] = _STARTING
            if now - self._created.setdefault(name, now) >= self.start_seconds:
                del self._kube.pod_statuses[name]
                pod["status"] = copy.deepcopy(_READY)

    def _crash(self, pod: JsonObject, seconds: float) -> None:
        restarts, into_run = divmod(max(seconds, 0), 2 * self.crash_seconds)
        changed = self._kube.clock.now() - timedelta(seconds=into_run % self.crash_seconds)
        is_ready = seconds >= 0 and into_run < self.crash_seconds
        conditions = [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": changed.isoformat()}]
        status = _READY | {"conditions": conditions, "containerStatuses": [{"restartCount": int(restarts)}]}
        self._kube.pod_statuses[pod["metadata"]["name"]] = pod["status"] = status

    def _best_node(self, app: str) -> str:
        """Return the emptiest schedulable worker, and one with a PreferNoSchedule taint only if all have one."""
        used = Counter(pod["spec"].get("nodeName") for pod in self.pods(app))
        specs = {name: node["spec"] for name, node in self._kube.of("Node").items() if name not in MASTERS}
        names = [name for name, spec in specs.items() if not spec.get("unschedulable")]
        return min(names, key=lambda name: (len(specs[name].get("taints") or ()), used[name], name), default="")

    def _is_ready(self, pod: JsonObject) -> bool:
        status = self._kube.pod_statuses.get(pod["metadata"]["name"], _READY)
        return bool(status["conditions"][0]["status"] == "True")
