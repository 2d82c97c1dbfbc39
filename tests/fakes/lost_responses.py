"""Break the connection of each write after the API server has carried it out, as a VIP that moves can."""

from __future__ import annotations

import json
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from scaler.clients.kube import SilentServerError

if TYPE_CHECKING:
    from collections.abc import Iterator

    import httpx2 as httpx

    from scaler.clients.kube import Kube


def lose_responses(kube: Kube) -> None:
    """Lose the response to every other write of an object, from the first one on. A fake gets the real attempts.

    The Lease is spared: the thread that repeats its renewals does not follow a fake clock.
    """
    send, lost = kube.connection.open, set[object]()

    @contextmanager
    def lossy(server: str, request: httpx.Request, timeout: float, **how: Any) -> Iterator[httpx.Response]:
        metadata = json.loads(request.content or "{}").get("metadata", {})
        subject = (request.method, request.url.path, metadata.get("name"))
        with send(server, request, timeout, **how) as response:
            if request.method != "GET" and "/leases" not in request.url.path:
                lost.symmetric_difference_update({subject})
            if subject in lost:
                raise SilentServerError("peer closed connection without sending complete message body")
            yield response

    kube.connection.open = lossy  # type: ignore[method-assign]
    kube._attempts = 4
