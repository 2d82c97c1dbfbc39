"""Let httpx connect through the tunnel; TLS stays between this process and the API server."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import httpcore2 as httpcore
from httpcore2._backends.sync import SyncStream

from scaler.clients.tunnel.relay import as_socket

if TYPE_CHECKING:
    from scaler.clients.tunnel.forwarding import Forwarded, Tunnel


@dataclass(unsafe_hash=True)
class TunnelBackend(httpcore.NetworkBackend):
    """The network of one request, with its ``last`` connection. Those of one tunnel are equal, to share connections."""

    tunnel: Tunnel
    last: Forwarded | None = field(default=None, compare=False)

    def connect_tcp(self, host: str, port: int, timeout: float | None = None, *_: object, **__: object) -> SyncStream:
        """Return a connection; raises SilentServerError."""
        self.last = self.tunnel.connect(host, port, timeout or 0)
        return SyncStream(as_socket(self.last.channel))
