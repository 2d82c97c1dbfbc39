"""A scheduler and kubelets that count CPUs, for a fake API server."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tests.fakes.kube import FakeKube, JsonObject

CPUS = 4


class FakeScheduler:
    """Binds pods of the ReplicaSet ``web``, one CPU each, to Ready nodes with room; full nodes reject test pods."""

    def __init__(self, kube: FakeKube) -> None:
        self._kube = kube
        self._bound: dict[str, str] = {}
        kube.before_get.append(self._schedule)
        kube.pod_starts, kube.pod_fits = self.is_ready, self._takes_pod
        kube.pod_ends = lambda name: self.is_ready(kube.of("Pod")[name]["spec"].get("nodeName", ""))
        kube.kubelet_fails = lambda name: "" if self.is_ready(name) else "no route to host"

    def is_ready(self, name: str) -> bool:
        conditions = self._kube.objects.get(("Node", "", name), {}).get("status", {}).get("conditions", ())
        return any(each["status"] == "True" for each in conditions)

    def scale(self, replicas: int) -> None:
        """Add pods until ``web`` has ``replicas``."""
        for number in range(len(self._pods()), replicas):
            containers = [{"resources": {"requests": {"cpu": "1"}}}]
            self._kube.add_pod(f"web-{number}", "", "ReplicaSet/web", containers=containers)
        self._schedule()

    def _pods(self) -> list[JsonObject]:
        return [pod for pod in self._kube.of("Pod").values() if pod["metadata"]["namespace"] == "default"]

    def _used(self, name: str) -> int:
        return sum(self._bound.get(pod["metadata"]["uid"]) == name for pod in self._pods())

    def _takes_pod(self, name: str) -> bool:
        spec = self._kube.objects["Node", "", name]["spec"]
        closed = spec.get("unschedulable") or spec.get("taints")
        return not closed and self.is_ready(name) and self._used(name) < CPUS

    def _schedule(self) -> None:
        nodes = self._kube.of("Node")
        for node in nodes.values():
            node.setdefault("status", {}).setdefault("allocatable", {"cpu": str(CPUS)})
        for pod in self._kube.of("Pod").values():
            spec, uid = pod["spec"], pod["metadata"]["uid"]
            if self._bound.get(uid):
                continue
            if pod["metadata"]["namespace"] == "default":
                spec["nodeName"] = min(filter(self._takes_pod, nodes), key=self._used, default="")
            elif spec.get("nodeName") and self._used(spec["nodeName"]) >= CPUS:
                pod["status"] = {"phase": "Failed", "reason": "OutOfcpu", "message": "Pod was rejected"}
            self._bound[uid] = spec.get("nodeName", "")
