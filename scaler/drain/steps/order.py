"""Keep the order of each StatefulSet's pods over all nodes that are drained at the same time."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING, NamedTuple

from scaler.model.plans.pods import by_stateful_set

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from scaler.model.plans.pods import Leaving


class Turn(NamedTuple):
    """List one node's StatefulSet pods: those to evict now, and those that wait, with the pod on another node."""

    pods: list[Leaving]
    waiting: dict[str, str]


class Turns:
    """Let the pods of a StatefulSet be evicted one at a time, the highest ordinal first, whichever node they are on.

    No StatefulSet pod is evicted until each node has reported its pods. A node whose drain has ended, successfully or
    not, no longer has to report.
    """

    def __init__(self, nodes: Iterable[str]) -> None:
        self._lock = threading.Lock()
        self._unreported = set(nodes)
        self._ended_nodes: set[str] = set()
        # By node and StatefulSet: the pod with the highest ordinal.
        self._highest_pods: dict[str, dict[str, Leaving]] = {}
        # For each StatefulSet, the pod that was evicted or is terminating, and is not Ready on another node yet.
        self._awaited: dict[str, Leaving] = {}

    def next_turn(
        self, node: str, rest: Sequence[Leaving], ending: Iterable[Leaving], is_back: Callable[[Leaving], bool]
    ) -> Turn:
        """Return which pods of ``node`` are next; ``rest`` are those left there, ``ending`` those already terminating.

        An evicted pod is awaited until ``is_back`` returns that it runs on another node, or is no longer needed.
        """
        highest_pods = {stateful_set: pods[0] for stateful_set, pods in by_stateful_set(rest).items()}
        with self._lock:
            self._unreported.discard(node)
            self._highest_pods[node] = highest_pods
            for stateful_set, pods in by_stateful_set(ending).items():
                self._awaited.setdefault(stateful_set, pods[0])
            to_check = {
                stateful_set: pod
                for stateful_set, pod in self._awaited.items()
                if pod.node in {node, *self._ended_nodes}
            }
        # The lock is not held during these requests to the API.
        back = [stateful_set for stateful_set, pod in to_check.items() if is_back(pod)]
        with self._lock:
            for stateful_set in back:
                self._awaited.pop(stateful_set, None)
            return self._turn_of(node)

    def _turn_of(self, node: str) -> Turn:
        """Decide for each StatefulSet on ``node`` whether its highest pod is evicted now, or waits for another node."""
        turn = Turn(pods=[], waiting={})
        for stateful_set, pod in self._highest_pods[node].items():
            ahead = self._ahead(stateful_set, pod)
            if not ahead:
                turn.pods.append(pod)
            elif self._waits_elsewhere(node, stateful_set):
                turn.waiting[pod.key] = ahead
        return turn

    def record_evicted(self, pods: Iterable[Leaving]) -> None:
        """Record that ``pods`` were evicted."""
        with self._lock:
            self._awaited |= {key: evicted[0] for key, evicted in by_stateful_set(pods).items()}

    def awaited(self, node: str) -> list[Leaving]:
        """Return the pods that were evicted from ``node`` and are not Ready on another node yet."""
        with self._lock:
            return [pod for pod in self._awaited.values() if pod.node == node]

    def leave(self, node: str) -> None:
        """Stop waiting for reports of ``node``, whose drain has ended."""
        with self._lock:
            self._unreported.discard(node)
            self._ended_nodes.add(node)
            self._highest_pods.pop(node, None)

    def _ahead(self, stateful_set: str, pod: Leaving) -> str:
        """Return what ``pod`` has to wait for; empty if it may be evicted now."""
        if self._unreported:
            return f"what is on {', '.join(sorted(self._unreported))}"
        if awaited := self._awaited.get(stateful_set):
            return awaited.key
        candidates = [pods[stateful_set] for pods in self._highest_pods.values() if stateful_set in pods]
        highest = max(candidates, key=lambda candidate: candidate.ordinal)
        return "" if highest.ordinal == pod.ordinal else highest.key

    def _waits_elsewhere(self, node: str, stateful_set: str) -> bool:
        """Return whether the StatefulSet's waiting pod on ``node`` depends on another node that is being drained."""
        awaited = self._awaited.get(stateful_set)
        return awaited is None or awaited.node not in {node, *self._ended_nodes}
