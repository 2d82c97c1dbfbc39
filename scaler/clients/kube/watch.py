"""Wait for objects of the API by watches: a condition is tested as soon as they change, and without a request.

A watch only saves time and requests. While there is none, because it was refused, dropped or has expired (410), the
objects are read at each test. They are also read again every few seconds, so a connection that has become silent
delays a wait by no more than that.
"""

from __future__ import annotations

import threading
from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.errors import ScalerError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from datetime import datetime

    from scaler.clients.clock import Clock
    from scaler.clients.kube.client import JsonObject, Kube
    from scaler.clients.kube.resources import Resource


RELIST_SECONDS = 5
# A watch can select only one name, and has a connection of its own.
_MOST_WATCHES = 8
# Changes that follow one another are tested together.
_PAUSE_SECONDS = 0.01


class Watcher:
    """The objects that one thread waits for. It is a clock whose ``sleep`` ends when one of them changes.

    It need not be closed: its watches end by themselves within seconds.
    """

    def __init__(self, kube: Kube, clock: Clock) -> None:
        self._kube, self._clock = kube, clock
        self._changed = threading.Event()
        self._copies: dict[object, _Copy] = {}

    def get(
        self, resource: Resource, names: Iterable[str] = (), *, namespace: str = "", labels: str = ""
    ) -> list[JsonObject]:
        """Return the objects as ``Kube.get`` does, and watch them from now on.

        With many ``names``, the watch is for the objects with ``labels``, which should be few besides these.
        """
        wanted = tuple(names)
        key, now = (resource, wanted, namespace, labels), self._clock.monotonic()
        copy = self._copies.get(key)
        current = copy is not None and now < copy.read_at + RELIST_SECONDS
        if copy and current and not copy.ended.is_set():
            return [each for each in copy.objects() if not wanted or each["metadata"]["name"] in wanted]
        found = self._kube.get(resource, wanted, namespace=namespace, labels=labels)
        if not current:
            copy = self._copies[key] = _Copy(found, now, self._changed)
            by_name = [{"fields": f"metadata.name={name}"} for name in wanted] if len(wanted) <= _MOST_WATCHES else []
            for selector in by_name or [{"labels": labels}]:
                # It outlasts the copy, so that its end is never a reason to read the objects.
                events = self._kube.watch(resource, seconds=RELIST_SECONDS + 1, namespace=namespace, **selector)
                threading.Thread(target=copy.follow, args=(events,), daemon=True).start()
        return found

    def wait_while[T](self, problem: Callable[[], T], *, timeout: float, every: float = 0.3) -> T:
        """Call ``problem`` after each change of what it has read with ``get``, and at least ``every`` seconds."""
        return wait_while(self, problem, timeout=timeout, every=every)

    def wake(self, *_: object) -> None:
        """Have the condition tested now; for another thread that has changed something else that it depends on."""
        self._changed.set()

    def sleep(self, seconds: float) -> None:
        """Wait for a change, for at most ``seconds``."""
        if self._is_watching() and self._changed.wait(seconds):
            self._clock.sleep(_PAUSE_SECONDS if self._is_watching() else seconds)
        elif not self._is_watching():
            self._clock.sleep(seconds)
        self._changed.clear()

    def now(self) -> datetime:
        """Return the time, in UTC."""
        return self._clock.now()

    def monotonic(self) -> float:
        """Return the seconds of a clock that never goes back."""
        return self._clock.monotonic()

    def _is_watching(self) -> bool:
        return any(not copy.ended.is_set() for copy in self._copies.values())


class _Copy:
    """Objects as they were read, with the changes since then; out of date once one of its watches has ``ended``."""

    def __init__(self, objects: Iterable[JsonObject], read_at: float, changed: threading.Event) -> None:
        self.read_at, self.ended = read_at, threading.Event()
        self._changed, self._guard = changed, threading.Lock()
        self._objects = {_key(each): each for each in objects}

    def objects(self) -> list[JsonObject]:
        with self._guard:
            return list(self._objects.values())

    def follow(self, events: Iterable[tuple[str, JsonObject]]) -> None:
        try:
            # The reads that take the place of the watch report what is wrong with the API.
            with suppress(ScalerError, ValueError):
                for change, item in events:
                    with self._guard:
                        if change == "DELETED":
                            self._objects.pop(_key(item), None)
                        else:
                            self._objects[_key(item)] = item
                    self._changed.set()
        finally:
            self.ended.set()
            self._changed.set()


def _key(item: JsonObject) -> tuple[str, str]:
    return item["metadata"].get("namespace", ""), item["metadata"]["name"]
