from __future__ import annotations

from queue import SimpleQueue
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.clock import SystemClock
from scaler.clients.kube import SilentServerError, errors
from scaler.clients.kube.resources import NODES
from scaler.clients.kube.watch import RELIST_SECONDS, Watcher
from tests.fakes.clock import FakeClock
from tests.fakes.kube import FakeKube, JsonObject, node

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.clients.kube.resources import Resource


class Streaming(FakeKube):
    """An API server whose watches deliver what a test puts into ``events``: an event, an error, or None to end."""

    def __init__(self) -> None:
        super().__init__(FakeClock())
        self.events: SimpleQueue[tuple[str, JsonObject] | Exception | None] = SimpleQueue()
        self.selections: list[dict[str, Any]] = []

    def watch(self, resource: Resource, **selection: Any) -> Iterator[tuple[str, JsonObject]]:
        del resource
        self.selections.append(selection)
        return self._stream()

    def _stream(self) -> Iterator[tuple[str, JsonObject]]:
        while event := self.events.get():
            if isinstance(event, Exception):
                raise event
            yield event


@pytest.fixture
def kube() -> Iterator[Streaming]:
    made = Streaming()
    made.add_node("n1")
    yield made
    for _ in made.selections:
        made.events.put(None)


def names(watcher: Watcher, *wanted: str, labels: str = "") -> list[str]:
    return [each["metadata"]["name"] for each in watcher.get(NODES, wanted, labels=labels)]


def test_a_change_ends_the_wait_without_another_read(kube: Streaming) -> None:
    watcher = Watcher(kube, kube.clock)
    assert names(watcher) == ["n1"]
    kube.events.put(("ADDED", node("n2")))
    kube.events.put(("DELETED", node("n1")))
    assert not watcher.wait_while(lambda: names(watcher) != ["n2"], timeout=1, every=3600)
    assert len(kube.requests) == 1


@pytest.mark.parametrize(
    "end",
    [None, SilentServerError("closed"), errors.from_response("watch", 410, "{}"), errors.from_response("w", 403, "{}")],
    ids=["ended", "dropped", "expired", "forbidden"],
)
def test_without_its_watch_objects_are_read_and_later_watched_again(kube: Streaming, end: Exception | None) -> None:
    watcher = Watcher(kube, kube.clock)
    names(watcher)
    kube.add_node("n2")
    kube.events.put(end)
    assert not watcher.wait_while(lambda: names(watcher) != ["n1", "n2"], timeout=1)
    assert len(kube.selections) == 1
    kube.clock.sleep(RELIST_SECONDS)
    names(watcher)
    assert len(kube.selections) == 2


def test_a_silent_watch_hides_a_change_only_until_the_next_read(kube: Streaming) -> None:
    watcher = Watcher(kube, kube.clock)
    names(watcher)
    kube.add_node("n2")
    assert names(watcher) == ["n1"]
    kube.clock.sleep(RELIST_SECONDS)
    assert names(watcher) == ["n1", "n2"]


def test_a_wait_without_changes_times_out_with_its_reason(kube: Streaming) -> None:
    watcher = Watcher(kube, SystemClock())
    assert watcher.wait_while(lambda: names(watcher), timeout=0.02, every=0.01) == ["n1"]


def test_few_names_have_a_watch_each_and_many_share_one(kube: Streaming) -> None:
    many = [f"n{number}" for number in range(200)]
    names(Watcher(kube, kube.clock), *many[:2], labels="a=b")
    names(Watcher(kube, kube.clock), *many, labels="a=b")
    selectors = [each.get("fields") or each["labels"] for each in kube.selections]
    assert selectors == ["metadata.name=n0", "metadata.name=n1", "a=b"]
