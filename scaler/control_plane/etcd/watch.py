"""Watch etcd beside other work, so that the time for which it must be stable passes meanwhile."""

from __future__ import annotations

from contextlib import contextmanager
from functools import partial
from threading import Event
from typing import TYPE_CHECKING

from scaler.clients.parallel import Threads, catch_error
from scaler.control_plane.etcd import health
from scaler.errors import ScalerError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from concurrent.futures import Future

    from scaler.engine.host_context import StepContext
    from scaler.model.etcd import EtcdState


@contextmanager
def watching(wait_until_stable: Callable[..., EtcdState]) -> Iterator[Future[EtcdState]]:
    """Run the block beside ``wait_until_stable``; an error of the block is raised as soon as etcd is seen healthy."""
    refused = Event()
    with Threads(1) as pool:
        watch = pool.submit(wait_until_stable, is_refused=refused.is_set)
        try:
            yield watch
        except ScalerError:
            refused.set()
            # If etcd is unhealthy, other checks fail too: report the cause and not its effects.
            watch.result()
            raise
        watch.result()


@contextmanager
def extending_stable_period(context: StepContext) -> Iterator[None]:
    """Watch etcd during the block. The next wait for etcd continues that period, and reports what is wrong."""
    period, ended = context[health.STABLE_PERIOD], Event()
    read = partial(
        health.wait_until_stable, context.etcd, context.clock, context.own_members, min_stable_seconds=0, timeout=0
    )

    def watch() -> None:
        while not ended.wait(health.READ_INTERVAL_SECONDS):
            if isinstance(catch_error(partial(read, period=period)), ScalerError):
                period.end()

    with Threads(1) as pool:
        pool.submit(watch)
        try:
            yield
        finally:
            ended.set()
