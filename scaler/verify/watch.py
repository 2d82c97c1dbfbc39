"""Read the objects in a test namespace repeatedly, for all threads that wait, and record the stages of the pods."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING, Any

from scaler.gateways.clock import wait_until
from scaler.verify.checks import is_ready

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from scaler.verify.namespace import ScratchNamespace

_PODS = "pods"
_ALL = "pods,endpointslices.discovery.k8s.io,deployments.apps"


class Watch:
    """The last known state of one namespace; all threads share it, so that many need no more requests than one."""

    def __init__(self, space: ScratchNamespace) -> None:
        self._space = space
        self._guard = threading.Lock()
        self._kinds, self._every = _PODS, 0.3
        self._at = float("-inf")
        self._seen: dict[tuple[str, str], dict[str, Any]] = {}
        self._stages: dict[str, dict[str, float]] = {}

    def widen(self) -> None:
        """Read more than pods from now on, and less often."""
        self._kinds, self._every = _ALL, 1.0

    def refresh(self) -> None:
        """Read the state again, unless another thread has just done so."""
        with self._guard:
            if self._space.clock.monotonic() - self._at < self._every:
                return
            kinds = self._kinds
            result = self._space.kube.get(kinds, namespace=self._space.namespace)
            self._at = self._space.clock.monotonic()
            ours = [each for each in result if each["metadata"]["name"].startswith(self._space.prefix)]
            self._seen = {(each["kind"], each["metadata"]["name"]): each for each in ours}
            for pod in self.objects("Pod"):
                stages = self._stages.setdefault(pod["metadata"]["name"], {})
                for stage in _stages(pod):
                    stages.setdefault(stage, self._at)

    def until(self, holds: Callable[[], bool], seconds: float) -> bool:
        """Read the state repeatedly until ``holds`` returns True; return whether it did in time."""

        def seen() -> bool:
            self.refresh()
            return holds()

        return wait_until(self._space.clock, seen, timeout=seconds, every=0.3)

    def objects(self, kind: str) -> list[dict[str, Any]]:
        """Return the objects of a kind, as last read."""
        return [item for (k, _), item in self._seen.items() if k == kind]

    def pod(self, name: str) -> dict[str, Any] | None:
        """Return a pod, as last read."""
        return self._seen.get(("Pod", name))

    def stages(self, name: str) -> Mapping[str, float]:
        """Return when the pod was first seen at each stage."""
        return self._stages.get(name, {})


def _stages(pod: dict[str, Any]) -> list[str]:
    """Return the stages of its lifecycle that a pod has reached."""
    status = pod.get("status", {})
    conditions = {c["type"] for c in status.get("conditions", []) if c["status"] == "True"}
    containers = status.get("containerStatuses", [])
    come = {
        "stored": True,
        "scheduled": bool(pod["spec"].get("nodeName")),
        # The condition exists since 1.29. Before, the address is the first sign of the sandbox.
        "sandbox": "PodReadyToStartContainers" in conditions or bool(status.get("podIP")),
        "started": any("running" in each.get("state", {}) for each in containers),
        "ready": is_ready(pod),
    }
    return [stage for stage, there in come.items() if there]
