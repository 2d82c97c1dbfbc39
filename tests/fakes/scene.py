from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.smoke_tests.checks import CheckTarget, ClusterFeatures, Peer, is_ready
from tests.fakes.clock import FakeClock
from tests.fakes.kube import FakeKube

if TYPE_CHECKING:
    from collections.abc import Callable

PEER = Peer("w1", "10.244.0.2", "10.0.0.2", "10.96.0.21", 30021)
TARGET = CheckTarget(
    own=Peer("n1", "10.244.1.2", "10.0.0.11", "10.96.0.20", 30020),
    service_ip="10.96.0.99",
    peers=(PEER,),
    affine_ip="10.96.0.98",
    facts=ClusterFeatures(version="1.20.2", namespace="scaler-verify-r", dns="kube-dns"),
)


class FakeCheckContext:
    """The pods and objects of one node, which a test sets and changes while a check waits.

    ``answers`` returns the output of a script, by part, container and script; ``passes`` is called for each second
    that a check waits.
    """

    def __init__(self, **changes: Any) -> None:
        self.target = TARGET._replace(**changes)
        self.stages: dict[str, float] = {}
        self.clock = FakeClock()
        self.pods: dict[str, dict[str, Any]] = {}
        self.by_kind: dict[str, list[dict[str, Any]]] = {}
        self.answers: Callable[[str, str, str], str] = lambda _part, _container, _script: ""
        self.passes: Callable[[int], None] = lambda _: None
        self.kube = FakeKube(self.clock)
        self.namespace = "default"
        self.ends = True

    def add(self, part: str, *, ready: bool = True, containers: dict[str, Any] | None = None, **more: Any) -> None:
        """Let the node's pod of a part be there."""
        statuses = [{"name": name, "restartCount": 0, **status} for name, status in (containers or {}).items()]
        self.pods[self._name(part)] = {
            "kind": "Pod",
            "metadata": {"name": self._name(part), "uid": more.pop("uid", f"uid-{part}"), "labels": {}},
            "status": {
                "podIP": "10.244.1.9",
                "conditions": [{"type": "Ready", "status": str(ready)}],
                "containerStatuses": statuses,
                **more,
            },
        }

    def pod(self, part: str) -> dict[str, Any] | None:
        return self.pods.get(self._name(part))

    def objects(self, kind: str) -> list[dict[str, Any]]:
        return list(self.pods.values()) if kind == "Pod" else self.by_kind.get(kind, [])

    def ready(self, part: str) -> str:
        pod = self.pod(part)
        return "" if pod is not None and is_ready(pod) else f"the pod {self._name(part)} is not Ready"

    def until(self, holds: Callable[[], bool], seconds: float) -> bool:
        for second in range(int(seconds) + 1):
            if holds():
                return True
            self.clock.sleep(1)
            self.passes(second)
        return False

    def run(self, part: str, script: str, container: str = "") -> str:
        return self.answers(part, container, script)

    def delete_pod(self, part: str, seconds: float) -> str:
        if not self.ends:
            return f"the pod was deleted and still exists after {seconds:.0f} s"
        self.pods.pop(self._name(part), None)
        return ""

    def _name(self, part: str) -> str:
        return part if part[-1].isdigit() else f"{part}-{self.target.number}"
