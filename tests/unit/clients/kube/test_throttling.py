"""An API server that throttles requests names the time to wait."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

import httpx2 as httpx
import pytest

from scaler.clients.kube import Kube, TooManyRequestsError, lease
from scaler.engine import lock
from scaler.engine.lease import Lease
from tests.fakes.clock import FakeClock
from tests.fakes.kube import FakeKube
from tests.fakes.kube_server import Loopback

if TYPE_CHECKING:
    from collections.abc import Callable


class Throttling:
    """Refuses requests with ``method`` before the time ``until``; ``times`` has the time of each such request."""

    def __init__(self, method: str, retry_after: int, until: int, status: int = 429) -> None:
        def handle(server: str, request: httpx.Request) -> httpx.Response:
            if request.method == method:
                self.times.append(self.clock.monotonic())
                if self.times[-1] < until:
                    return httpx.Response(status, headers={"Retry-After": str(retry_after)}, text="try again later")
            return self.api.handle(server, request)

        self.clock, self.times = FakeClock(), list[float]()
        self.api, self.kube = FakeKube(self.clock), Kube(Loopback(handle), self.clock)
        self.api.add_node("n1")


@pytest.mark.parametrize(("method", "send"), [("GET", Kube.version), ("PATCH", lambda kube: kube.cordon(["n1"]))])
def test_a_request_waits_as_long_as_the_server_asks(method: str, send: Callable[[Kube], object]) -> None:
    server = Throttling(method, 8, until=40)
    send(server.kube)
    assert server.times == [0, 9, 18, 27, 36, 45]


def test_a_read_waits_for_an_unavailable_server() -> None:
    server = Throttling("GET", 8, until=8, status=503)
    server.kube.version()
    assert server.times == [0, 9]


def test_the_wait_has_a_limit_and_the_error_names_the_time() -> None:
    server = Throttling("GET", 32, until=1000)
    for kube in (server.kube.within(5), server.kube):
        with pytest.raises(TooManyRequestsError) as raised:
            kube.version()
    assert (server.times, "32 s" in raised.value.hint) == ([0, 0, 33, 66, 99], True)


@pytest.mark.parametrize("method", ["GET", "POST", "PUT"])
def test_the_lease_is_taken_and_released(method: str) -> None:
    server = Throttling(method, 32, until=32)
    held = Lease(server.kube, server.clock, "prod", lock.this_process("scale", server.clock.now(), "r"), 60)
    held.take(lambda _: False)
    held.must_hold()
    held.release()
    assert (server.times, lease.inspect(server.api)) == ([0, 33], None)


def test_a_drain_repeats_no_eviction_early() -> None:
    server = Throttling("POST", 8, until=8)
    uid = server.api.add_pod("shop", "n1")["metadata"]["uid"]
    while not server.api.evicted:
        with suppress(TooManyRequestsError):
            server.kube.evict("default", "shop", uid)
        server.clock.sleep(1)
    assert server.times == [0, 8]
