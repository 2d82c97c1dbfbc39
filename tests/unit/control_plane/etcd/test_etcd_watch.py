"""The time for which etcd must be stable passes during the test start of the API servers."""

from __future__ import annotations

from threading import Event, Semaphore
from typing import TYPE_CHECKING

import pytest

from scaler.control_plane.etcd import health, watch
from scaler.control_plane.steps import validate_apiserver
from tests.fakes.control_plane import FakeControlPlane

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

M2 = FakeControlPlane.host("m2")
TEST_SECONDS = 8


class Pauses(Event):
    """The pauses of the watch, which end when the test says so."""

    def __init__(self) -> None:
        super().__init__()
        self._begun, self._ended = Semaphore(0), Semaphore(0)

    def wait(self, timeout: float | None = None) -> bool:
        del timeout
        self._begun.release()
        self._ended.acquire()
        return self.is_set()

    def set(self) -> None:
        super().set()
        self._ended.release()

    def let_it_read(self) -> None:
        assert self._begun.acquire(timeout=30)
        self._ended.release()
        assert self._begun.acquire(timeout=30)
        self._begun.release()


def seconds_of_next_wait(
    plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch, events: dict[int, Callable[[], None]]
) -> float:
    """Let the test start take TEST_SECONDS, with ``events`` at their seconds; return the time of the wait after it."""
    pauses, clock = Pauses(), plane.context.clock

    def slow_check(*_: object) -> None:
        for second in range(TEST_SECONDS):
            clock.sleep(1)
            events.get(second, lambda: None)()
            pauses.let_it_read()

    monkeypatch.setattr(watch, "Event", lambda: pauses)
    monkeypatch.setattr(validate_apiserver, "must_read_and_write", slow_check)
    assert validate_apiserver.VALIDATE_APISERVER.apply(plane.context, [M2]) == {}
    began = clock.monotonic()
    assert health.WAIT_FOR_ETCD.apply(plane.context, [M2]) == {}
    return clock.monotonic() - began


@pytest.fixture
def plane(tmp_path: Path) -> FakeControlPlane:
    return FakeControlPlane(tmp_path, "m2")


def test_a_stable_etcd_is_not_waited_for_again(plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch) -> None:
    assert seconds_of_next_wait(plane, monkeypatch, {}) == 0


def test_only_the_time_since_a_failure_counts(plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch) -> None:
    etcd = plane.fakes.etcd
    events = {4: lambda: etcd.stop("10.0.0.1"), 5: lambda: etcd.start("m1", "10.0.0.1")}
    assert seconds_of_next_wait(plane, monkeypatch, events) == health.HOLD_SECONDS - 2
