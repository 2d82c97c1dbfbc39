"""Give checks access to the pods and objects of one node."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.errors import ScalerError
from scaler.verify.checks import is_ready

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.gateways.clock import Clock
    from scaler.verify.checks import Target
    from scaler.verify.namespace import ScratchNamespace
    from scaler.verify.watch import Watch

START_SECONDS = 60.0
_RUN_SECONDS = 120.0


class NodeTestContext:
    """The pods and objects of one node, as last read from the API, until the verification times out."""

    def __init__(
        self, where: ScratchNamespace, watch: Watch, target: Target, stages: dict[str, float], deadline: float
    ) -> None:
        self.target = target
        self.stages = stages
        self._space = where
        self._watch = watch
        self._deadline = deadline

    @property
    def clock(self) -> Clock:
        """Return the clock of the verification."""
        return self._space.clock

    def pod(self, part: str) -> dict[str, Any] | None:
        """Return the node's pod of a part, or a pod by its name, as last read from the API."""
        return self._watch.pod(self._name(part))

    def objects(self, kind: str) -> list[dict[str, Any]]:
        """Return the objects of a kind in the test namespace, as last read from the API."""
        return self._watch.objects(kind)

    def ready(self, part: str) -> str:
        """Wait until the node's pod of a part is Ready; return why it is not."""
        name = self._name(part)

        def runs() -> bool:
            pod = self._watch.pod(name)
            return pod is not None and is_ready(pod)

        if self.until(runs, START_SECONDS):
            return ""
        pod = self._watch.pod(name)
        return f"the pod {name} is not Ready: {self._space.why(pod) if pod else 'it is not there'}"

    def until(self, holds: Callable[[], bool], seconds: float) -> bool:
        """Repeat ``holds`` until it returns True; return whether it did in time."""
        return self._watch.until(holds, min(seconds, self._left()))

    def run(self, part: str, script: str, container: str = "") -> str:
        """Run a script in the node's pod of a part; return its output."""
        left = self._left()
        if not left:
            raise ScalerError("the verification timed out")
        return self._space.execute(self._name(part), script, container, timeout=max(1.0, min(_RUN_SECONDS, left)))

    def call(self, *argv: str, stdin: str = "") -> str:
        """Run kubectl in the test namespace."""
        return self._space.call(*argv, stdin=stdin)

    def fetch_forwarded(self, part: str, port: int, path: str) -> bytes:
        """Return the response of a pod's HTTP server through kubectl port-forward."""
        return self._space.kube.fetch_forwarded(self._space.namespace, self._name(part), port, path)

    def delete_pod(self, part: str, seconds: float) -> str:
        """Delete the node's pod of a part gracefully; return why it still exists after ``seconds``."""
        name, began = self._name(part), self.clock.monotonic()
        self.call("delete", "pod", name, "--wait=false")
        if not self.until(lambda: self._watch.pod(name) is None, seconds):
            return f"the pod was deleted and still exists after {self.clock.monotonic() - began:.0f} s"
        self.stages["deleted"] = round(self.clock.monotonic() - began, 2)
        return ""

    def _left(self) -> float:
        return max(0.0, self._deadline - self.clock.monotonic())

    def _name(self, part: str) -> str:
        """Return the name of the pod of a part; a name that ends in a number is complete already."""
        return part if part[-1].isdigit() else self.target.name(part)
