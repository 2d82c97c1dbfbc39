"""Make TLS handshakes with an API server, directly and through SSH at the same time."""

from __future__ import annotations

import socket
from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING

from scaler.clients import dns
from scaler.clients.tunnel.race import HEAD_START_SECONDS, Race, has_succeeded
from scaler.clients.tunnel.relay import as_socket

if TYPE_CHECKING:
    from concurrent.futures import Future

    from scaler.clients.tunnel.forwarding import Tunnel

# An address and a port.
Server = tuple[str, int]
# Makes a TLS handshake with the server that has this address; raises OSError unless it is the cluster's.
Handshake = Callable[[socket.socket, str], None]

# How long DNS, and a direct handshake, are waited for before SSH is tried too.
_GRACE_SECONDS = 1.5


class Probes:
    """Handshakes on both ways. Each server that is verified directly is added to ``direct``, however late."""

    def __init__(
        self, handshake: Handshake, seconds: float, second_address: Callable[[str], str], direct: set[Server]
    ) -> None:
        self.race = Race()
        self.seconds = seconds
        self._handshake = handshake
        self._second_address = second_address
        self._direct = direct
        self._connection_of: dict[Future[None], Future[socket.socket]] = {}

    def resolves(self, address: str) -> bool:
        """Return whether ``address`` is an IP address, or resolves soon on this machine."""
        lookup = self.race.start(partial(dns.lookup, address))
        self.race.wait(lookup.done, _GRACE_SECONDS)
        return has_succeeded(lookup)

    def start_direct(self, servers: Iterable[Server]) -> list[Future[None]]:
        """Start a handshake at each address of ``servers``."""
        attempts = []
        for address, port in servers:
            for candidate in filter(None, (address, self._second_address(address))):
                connection = self.race.start(partial(socket.create_connection, (candidate, port), self.seconds))
                attempt = self.race.start(partial(self._verify, connection, (address, port)))
                self._connection_of[attempt] = connection
                attempts.append(attempt)
        return attempts

    def wait_briefly(self, attempts: list[Future[None]]) -> None:
        """Wait for one of the direct ``attempts`` to connect, and then for its handshake."""

        def is_decided() -> bool:
            return any(map(has_succeeded, attempts)) or all(attempt.done() for attempt in attempts)

        self.race.wait(is_decided, HEAD_START_SECONDS)
        if any(has_succeeded(self._connection_of[attempt]) for attempt in attempts):
            self.race.wait(is_decided, _GRACE_SECONDS)

    def start_tunnelled(self, tunnel: Tunnel, server: Server) -> Future[None]:
        """Start a handshake through SSH. It fails with SilentServerError without a connection, else with OSError."""

        def probe() -> None:
            with as_socket(tunnel.connect(*server, self.seconds).channel) as connection:
                connection.settimeout(self.seconds)
                self._handshake(connection, server[0])

        return self.race.start(probe)

    def _verify(self, connecting: Future[socket.socket], server: Server) -> None:
        with connecting.result() as connection:
            self._handshake(connection, server[0])
        self._direct.add(server)
