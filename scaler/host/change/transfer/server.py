"""Serve a fixed set of files over HTTP, to a fixed set of addresses."""

import http.server
import ipaddress
import os
import select
import socket
import socketserver
import time
from typing import Any, BinaryIO, Dict, Iterable

from scaler.host.programs import runs_etcd
from scaler.host.timeouts import scaled

# If scaler's machine is lost, sshd does not close the connection for hours.
IDLE_SECONDS = 30
_PIECE = 4 << 20


class FileServer(socketserver.ThreadingTCPServer):
    """Serve the files at ``paths``, by name. They are opened at once, so a file that replaces one is not served."""

    allow_reuse_address = daemon_threads = True
    request_queue_size = 64

    def __init__(self, address: str, port: int, clients: Iterable[str], paths: Dict[str, str]) -> None:
        if runs_etcd():
            raise OSError("etcd runs there, and needs its disk and network")
        self.address_family = socket.AF_INET6 if ":" in address else socket.AF_INET
        self.clients = {ipaddress.ip_address(each) for each in clients}
        self.files = {"/" + name: os.open(path, os.O_RDONLY) for name, path in paths.items()}
        self.active_at = time.monotonic()
        super().__init__((address, port), _Handler)

    def verify_request(self, _request: Any, client_address: Any) -> bool:
        return ipaddress.ip_address(client_address[0].partition("%")[0]) in self.clients

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Print nothing: the client reports the error."""

    def serve_while_open(self, control: BinaryIO) -> None:
        """Serve until ``control`` is closed, or no byte was sent for IDLE_SECONDS."""
        while time.monotonic() - self.active_at < scaled(IDLE_SECONDS):
            ready = select.select([control.fileno(), self.fileno()], [], [], 1)[0]
            if control.fileno() in ready:
                return
            if ready:
                self.handle_request()


class _Handler(http.server.BaseHTTPRequestHandler):
    server: FileServer

    def do_GET(self) -> None:
        descriptor = self.server.files.get(self.path)
        if descriptor is None:
            self.send_error(404)
            return
        self.send_response(200)
        self.end_headers()
        offset, sent = 0, 1
        while sent:
            sent = os.sendfile(self.connection.fileno(), descriptor, offset, _PIECE)
            offset += sent
            self.server.active_at = time.monotonic()

    def log_message(self, *_: Any) -> None:
        """Log nothing: nobody reads standard error."""
