"""An HTTP proxy on loopback through which kubectl uses the tunnel. Its password keeps other local users out."""

from __future__ import annotations

import base64
import secrets
import socket
import threading
from contextlib import contextmanager, suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.clients.timeouts import scaled
from scaler.clients.tunnel.relay import relay
from scaler.errors import ScalerError
from scaler.model.endpoints import split_host_port

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.clients.tunnel.forwarding import Tunnel

_SECONDS = 10.0


@contextmanager
def serve_proxy(tunnel: Tunnel) -> Iterator[str]:
    """Yield the URL of the proxy. It has the password, so it must not be put on a command line."""
    login = f"scaler:{secrets.token_hex(16)}"
    proxy = _Proxy(tunnel, b"Basic " + base64.b64encode(login.encode()))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=proxy.accept, args=(listener,), daemon=True).start()
        try:
            yield f"http://{login}@127.0.0.1:{listener.getsockname()[1]}"
        finally:
            # This ends the thread.
            with suppress(OSError):
                listener.shutdown(socket.SHUT_RDWR)


class _Proxy(NamedTuple):
    tunnel: Tunnel
    authorization: bytes

    def accept(self, listener: socket.socket) -> None:
        with suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=listener.accept(), daemon=True).start()

    def serve(self: Any, client: socket.socket, address: tuple[str, int]) -> None:
        with suppress(OSError, ValueError), client:
            _Handler(client, address, self)


class _Handler(BaseHTTPRequestHandler):
    server: Any
    timeout = _SECONDS
    disable_nagle_algorithm = True
    # What follows the request belongs to the API server.
    rbufsize = 0

    def do_CONNECT(self) -> None:
        authorization = self.headers.get("Proxy-Authorization", "").encode()
        if not secrets.compare_digest(authorization, self.server.authorization):
            self._respond(HTTPStatus.PROXY_AUTHENTICATION_REQUIRED)
            return
        try:
            forwarded = self.server.tunnel.connect(*split_host_port(self.path), scaled(_SECONDS))
        except ScalerError as e:
            # kubectl prints the reason phrase.
            self._respond(HTTPStatus.BAD_GATEWAY, " ".join(e.with_hint.split()).encode("ascii", "replace").decode())
            return
        with forwarded.channel:
            self._respond(HTTPStatus.OK)
            self.connection.settimeout(None)
            relay(self.connection, forwarded.channel)

    def _respond(self, status: HTTPStatus, reason: str | None = None) -> None:
        self.send_response_only(status, reason)
        self.end_headers()

    def log_message(self, *_: object, **__: object) -> None:
        """Keep kubectl's output free of the proxy's."""
