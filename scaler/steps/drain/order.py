"""Keep the order of each StatefulSet's pods over all nodes that are drained at the same time."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING, NamedTuple

from scaler.plan.pods import by_stateful_set

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from scaler.plan.pods import Leaving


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
        self._guard = threading.Lock()
        self._unreported = set(nodes)
        self._left: set[str] = set()
        self._last: dict[str, dict[str, Leaving]] = {}
        # For each StatefulSet, the pod that was evicted or is terminating, and is not Ready on another node yet.
        self._awaited: dict[str, Leaving] = {}

    def next_turn(
        self, node: str, rest: Sequence[Leaving], ending: Iterable[Leaving], is_back: Callable[[Leaving], bool]
    ) -> Turn:
        """Return which pods of ``node`` are next; ``rest`` are those left there, ``ending`` those already terminating.

        An evicted pod is awaited until ``is_back`` returns that it runs on another node, or is no longer needed.
        """
        mine = {key: pods[0] for key, pods in by_stateful_set(rest).items()}
        with self._guard:
            self._unreported.discard(node)
            self._last[node] = mine
            for key, pods in by_stateful_set(ending).items():
                self._awaited.setdefault(key, pods[0])
            to_check = {key: pod for key, pod in self._awaited.items() if pod.node in {node, *self._left}}
        back = [key for key, pod in to_check.items() if is_back(pod)]
        with self._guard:
            for key in back:
                self._awaited.pop(key, None)
            ahead = {key: self._ahead(key, pod) for key, pod in mine.items()}
            waiting = {pod.key: ahead[key] for key, pod in mine.items() if self._waits_elsewhere(node, key, ahead[key])}
            return Turn([pod for key, pod in mine.items() if not ahead[key]], waiting)

    def record_evicted(self, pods: Iterable[Leaving]) -> None:
        """Record that ``pods`` were evicted."""
        with self._guard:
            self._awaited |= {key: evicted[0] for key, evicted in by_stateful_set(pods).items()}

    def awaited(self, node: str) -> list[Leaving]:
        """Return the pods that were evicted from ``node`` and are not Ready on another node yet."""
        with self._guard:
            return [pod for pod in self._awaited.values() if pod.node == node]

    def leave(self, node: str) -> None:
        """Stop waiting for reports of ``node``, whose drain has ended."""
        with self._guard:
            self._unreported.discard(node)
            self._left.add(node)
            self._last.pop(node, None)

    def _ahead(self, key: str, pod: Leaving) -> str:
        """Return what ``pod`` has to wait for; empty if it may be evicted now."""
        if self._unreported:
            return f"what is on {', '.join(sorted(self._unreported))}"
        awaited = self._awaited.get(key)
        first = max((last[key] for last in self._last.values() if key in last), key=lambda each: each.ordinal)
        return awaited.key if awaited else "" if first.ordinal == pod.ordinal else first.key

    def _waits_elsewhere(self, node: str, key: str, ahead: str) -> bool:
        """Return whether ``ahead`` depends on another node that is still being drained."""
        awaited = self._awaited.get(key)
        return bool(ahead) and (awaited is None or awaited.node not in {node, *self._left})
