"""Decide which pods a drain may rely on: being Ready at one moment is not enough."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

from scaler.clients.kube.services import ready_endpoints
from scaler.drain.steps.waiting_nodes import SILENT_NODES
from scaler.drain.traffic.exposure import EXPOSURE
from scaler.model.run_state import RunState

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.context import RunContext
    from scaler.model.pods import Pod

STABLE_SECONDS = 5.0
RESTARTED_SECONDS = 60.0
# The times in a pod's status are whole seconds, by its node's clock.
_CLOCK_SECONDS = 2.0


class StablePods:
    """A pod is stable once it has been Ready, and a ready endpoint of its Services, for some time."""

    def __init__(self, context: RunContext) -> None:
        self._context = context
        # By UID, for the pods that serve: what their status said when they began, and when that was.
        self._serving: dict[str, tuple[object, float]] = {}
        # By namespace and KIND/NAME: when the pods of a controller were last read.
        self._read_at: dict[tuple[str, str], float] = {}

    def counts(self, pod: Pod) -> bool:
        """Return whether ``pod`` works or is about to be stable, so that a drain must keep as many of its kind."""
        is_crashing = pod.crashes_repeatedly and self._age(pod) < RESTARTED_SECONDS
        return pod.working and not is_crashing and pod.spec.node not in self._context[SILENT_NODES]

    def without_unstable(self, pods: Sequence[Pod]) -> list[Pod]:
        """Return ``pods``, which were just read, without those that are Ready but not stable."""
        now = self._context.clock.monotonic()
        running = [pod for pod in pods if pod.working and pod.spec.restart_policy == "Always"]
        new = [pod for pod in running if self._serving.get(pod.metadata.uid, (None,))[0] != _start_of(pod)]
        for pod in (*new, *(pod for pod in pods if not pod.working)):
            self._serving.pop(pod.metadata.uid, None)
        for pod in self._in_their_services(new):
            unseen = now - self._read_at.get(pod.controller_key, -math.inf)
            seconds = max(min(self._age(pod), unseen) - _CLOCK_SECONDS, 0.0)
            self._serving[pod.metadata.uid] = _start_of(pod), now - seconds
        self._read_at |= {pod.controller_key: now for pod in pods}
        unstable = {pod.metadata.uid for pod in running if self.why_unstable(pod)}
        return [pod for pod in pods if pod.metadata.uid not in unstable]

    def why_unstable(self, pod: Pod) -> str:
        """Return why ``pod``, which is Ready, was not stable when it was last read; empty if it was."""
        if pod.spec.node in self._context[SILENT_NODES]:
            return f"its node {pod.spec.node} does not answer"
        _, since = self._serving.get(pod.metadata.uid, (None, math.inf))
        if since == math.inf:
            return "it is not a ready endpoint of its Services"
        seconds = self._context.clock.monotonic() - since
        if pod.restarts and seconds < RESTARTED_SECONDS:
            return f"it has restarted, and has not stayed Ready for {RESTARTED_SECONDS:.0f} s"
        return f"it has not stayed Ready for {STABLE_SECONDS:.0f} s" if seconds < STABLE_SECONDS else ""

    def _age(self, pod: Pod) -> float:
        """Return the seconds since ``pod`` has become Ready, according to its status."""
        return (self._context.clock.now() - pod.ready_since).total_seconds() if pod.ready_since else math.inf

    def _in_their_services(self, pods: Sequence[Pod]) -> list[Pod]:
        """Return the ``pods`` that are ready endpoints of each of their Services that has any endpoint."""
        found = []
        for namespace in {pod.metadata.namespace for pod in pods}:
            here = [pod for pod in pods if pod.metadata.namespace == namespace]
            services = {pod.key: self._context[EXPOSURE].services_of(pod) for pod in here}
            ready = ready_endpoints(self._context.kube, namespace, set[str]().union(*services.values()))
            for pod in here:
                lacking = [name for name in services[pod.key] & ready.keys() if pod.metadata.uid not in ready[name]]
                if not lacking:
                    found.append(pod)
        return found


def _start_of(pod: Pod) -> object:
    """Return a value that changes if ``pod`` stops serving between two readings."""
    return pod.restarts, pod.ready_since


STABLE_PODS = RunState(StablePods)
