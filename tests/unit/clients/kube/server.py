"""A small API server or proxy on loopback, for tests of connections."""

from __future__ import annotations

import select
import socket
import ssl
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler
from typing import Any

from tests.servers.loopback import LoopbackServer
from tests.servers.tls import authority

NAME = "api.example.test"
HANG = -1


class Server(LoopbackServer):
    """An API server for NAME, or without ``tls`` a proxy to one.

    ``statuses`` are its next answers: 0 closes the connection, and after HANG it is silent. ``handshakes`` are the same
    faults for its next connections, before TLS. ``ports`` has the client's port for each request, and ``closed`` is
    released for each connection that has ended.
    """

    def __init__(self, *, tls: bool = True) -> None:
        self.statuses: list[int] = []
        self.handshakes: list[int] = []
        self.requests: list[tuple[str, str | None, bool]] = []
        self.ports: list[int] = []
        self.closed = threading.Semaphore(0)
        context = None
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.verify_mode = ssl.CERT_OPTIONAL
            authority().issue_cert(NAME).configure_cert(context)
            authority().configure_trust(context)
        super().__init__(Handler, context)

    def get_request(self) -> Any:
        if not self.handshakes:
            return super().get_request()
        fault = self.handshakes.pop(0)
        with socket.socket.accept(self.socket)[0] as plain:
            while fault == HANG and plain.recv(65536):
                pass
        raise ConnectionAbortedError


class Handler(BaseHTTPRequestHandler):
    server: Server
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def finish(self) -> None:
        super().finish()
        self.server.closed.release()

    def do_GET(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.requests.append((self.path, self.headers["Authorization"], bool(self.connection.getpeercert())))
        self.server.ports.append(self.client_address[1])
        status, body = self.server.statuses.pop(0) if self.server.statuses else 200, b'{"gitVersion": "v1.30.0"}'
        self.close_connection = not status
        if status > 0:
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    def do_PATCH(self) -> None:
        self.do_GET()

    def do_CONNECT(self) -> None:
        self.server.requests.append((self.path, "", False))
        self.close_connection = True
        with socket.create_connection(("127.0.0.1", int(self.path.rpartition(":")[2]))) as far, suppress(OSError):
            self.send_response(200)
            self.end_headers()
            other = {far: self.connection, self.connection: far}
            while data := (source := select.select(list(other), [], [])[0][0]).recv(65536):
                other[source].sendall(data)

    def log_message(self, *_: Any, **__: Any) -> None:
        pass
