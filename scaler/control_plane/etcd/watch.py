"""Watch etcd while a change is planned, but only for as long as the plan can still succeed."""

from __future__ import annotations

from contextlib import contextmanager
from threading import Event
from typing import TYPE_CHECKING

from scaler.clients.parallel import Threads
from scaler.errors import ScalerError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from concurrent.futures import Future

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
