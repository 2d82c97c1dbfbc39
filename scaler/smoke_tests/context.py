"""Give checks access to the pods and objects of one node, from a shared snapshot of the test namespace."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING, Any

from scaler.clients.clock import wait_while
from scaler.clients.kube import resources
from scaler.clients.kube.watch import Watcher
from scaler.clients.timeouts import Exact, limit_text, scaled
from scaler.errors import ScalerError
from scaler.smoke_tests.checks import is_ready

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from scaler.smoke_tests.checks import CheckTarget
    from scaler.smoke_tests.namespace import ScratchNamespace

_CACHED_RESOURCES = (resources.PODS, resources.ENDPOINT_SLICES, resources.DEPLOYMENTS)
_REFRESH_SECONDS = 1.0


class NamespaceSnapshot:
    """A cache of the test namespace's pods, EndpointSlices and Deployments, which threads share to save requests."""

    def __init__(self, scratch: ScratchNamespace) -> None:
        self._namespace = scratch
        self._lock = threading.Lock()
        self._read_at = float("-inf")
        self._objects: dict[tuple[str, str], dict[str, Any]] = {}
        self._stages: dict[str, dict[str, float]] = {}

    def watch_pods(self, condition: Callable[[], bool], seconds: float) -> None:
        """Watch the pods until ``condition`` returns True, for at most ``seconds``.

        This method takes no lock, so no other thread may use the snapshot meanwhile.
        """
        watcher = Watcher(self._namespace.kube, self._namespace.clock)

        def pending() -> bool:
            self._store(watcher.get(resources.PODS, namespace=self._namespace.namespace))
            return not condition()

        watcher.wait_while(pending, timeout=seconds)

    def refresh(self) -> None:
        """Read the state again, unless another thread has just done so."""
        with self._lock:
            if self._namespace.clock.monotonic() - self._read_at >= _REFRESH_SECONDS:
                self._store(self._namespace.kube.get(_CACHED_RESOURCES, namespace=self._namespace.namespace))

    def _store(self, found: list[dict[str, Any]]) -> None:
        self._read_at = self._namespace.clock.monotonic()
        ours = [each for each in found if each["metadata"]["name"].startswith(self._namespace.prefix)]
        self._objects = {(each["kind"], each["metadata"]["name"]): each for each in ours}
        for pod in self.objects("Pod"):
            stages = self._stages.setdefault(pod["metadata"]["name"], {})
            for stage in _stages(pod):
                stages.setdefault(stage, self._read_at)

    def until(self, condition: Callable[[], bool], seconds: float) -> bool:
        """Refresh the snapshot until ``condition`` returns True, for at most ``seconds``; return False on a timeout."""

        def pending() -> bool:
            self.refresh()
            return not condition()

        return not wait_while(self._namespace.clock, pending, timeout=seconds, every=0.3)

    def objects(self, kind: str) -> list[dict[str, Any]]:
        """Return the objects of a kind, as last read."""
        return [item for (k, _), item in self._objects.items() if k == kind]

    def pod(self, name: str) -> dict[str, Any] | None:
        """Return a pod, as last read."""
        return self._objects.get(("Pod", name))

    def stages(self, name: str) -> Mapping[str, float]:
        """Return when the pod was first seen at each stage."""
        return self._stages.get(name, {})


def _stages(pod: dict[str, Any]) -> list[str]:
    """Return the stages of its lifecycle that a pod has reached."""
    status = pod.get("status", {})
    conditions = {c["type"] for c in status.get("conditions", []) if c["status"] == "True"}
    containers = status.get("containerStatuses", [])
    reached = {
        "stored": True,
        "scheduled": bool(pod["spec"].get("nodeName")),
        # PodReadyToStartContainers exists since Kubernetes 1.29. In older releases, the pod's IP shows that a sandbox
        # exists.
        "sandbox": "PodReadyToStartContainers" in conditions or bool(status.get("podIP")),
        "started": any("running" in each.get("state", {}) for each in containers),
        "ready": is_ready(pod),
    }
    return [stage for stage, is_reached in reached.items() if is_reached]


START_SECONDS = 60.0
_RUN_SECONDS = 120.0
_TIMED_OUT = "the verification timed out: raise timeout_factor, or --timeout of scaler verify"


class NodeTestContext:
    """Implements CheckContext for one node; all waits and commands end at the verification's ``deadline``."""

    def __init__(
        self,
        scratch: ScratchNamespace,
        snapshot: NamespaceSnapshot,
        target: CheckTarget,
        stages: dict[str, float],
        deadline: float,
    ) -> None:
        self.target = target
        self.stages = stages
        self.kube, self.namespace, self.clock = scratch.kube, scratch.namespace, scratch.clock
        self._namespace = scratch
        self._snapshot = snapshot
        self._deadline = deadline
        # The timeout of the last wait as text for messages; empty unless that wait timed out.
        self._reached_limit = ""

    def pod(self, part: str) -> dict[str, Any] | None:
        """Return this node's pod for ``part``, as last read from the API; ``part`` may also be a pod's full name."""
        return self._snapshot.pod(self._pod_name(part))

    def objects(self, kind: str) -> list[dict[str, Any]]:
        """Return the objects of a kind in the test namespace, as last read from the API."""
        return self._snapshot.objects(kind)

    def ready(self, part: str) -> str:
        """Wait until this node's pod for ``part`` is Ready; return an empty string, or why the pod is not Ready."""
        name = self._pod_name(part)

        def runs() -> bool:
            pod = self._snapshot.pod(name)
            return pod is not None and is_ready(pod)

        if self.until(runs, START_SECONDS):
            return ""
        pod = self._snapshot.pod(name)
        return f"the pod {name} is not Ready: {self._namespace.why(pod) if pod else 'it does not exist'}"

    def until(self, condition: Callable[[], bool], seconds: float) -> bool:
        """Wait up to ``seconds`` for ``condition`` to return True; return False on a timeout."""
        limit = Exact(min(scaled(seconds), self._seconds_left()))
        in_time = self._snapshot.until(condition, limit)
        self._reached_limit = "" if in_time else limit_text(limit)
        return in_time

    def run(self, part: str, script: str, container: str = "") -> str:
        """Run a shell script in this node's pod for ``part``; return the script's output."""
        left = self._seconds_left()
        if not left:
            raise ScalerError(_TIMED_OUT)
        kube = self.kube.within(Exact(max(1.0, min(scaled(_RUN_SECONDS), left))))
        return kube.execute(self.namespace, self._pod_name(part), ["sh", "-c", script], container=container)

    def delete_pod(self, part: str, seconds: float) -> str:
        """Delete this node's pod for ``part`` gracefully; return an error message if the pod outlasts ``seconds``."""
        name, began = self._pod_name(part), self.clock.monotonic()
        self.kube.delete(resources.PODS, [name], namespace=self.namespace)
        if not self.until(lambda: self._snapshot.pod(name) is None, seconds):
            return "the pod was deleted and still exists"
        self.stages["deleted"] = round(self.clock.monotonic() - began, 2)
        return ""

    def explain(self, failure: str) -> str:
        """Return the reason of a failed check in one line, with the timeouts that ended the check."""
        parts = [" ".join(failure.split())]
        if self._reached_limit:
            parts.append(f"waited {self._reached_limit}")
        if not self._seconds_left() and _TIMED_OUT not in failure:
            parts.append(_TIMED_OUT)
        return "; ".join(parts)

    def _seconds_left(self) -> float:
        return max(0.0, self._deadline - self.clock.monotonic())

    def _pod_name(self, part: str) -> str:
        """Return the name of this node's pod for ``part``; a ``part`` that ends in a digit is a pod's name already."""
        return part if part[-1].isdigit() else self.target.name(part)
