"""A jump host on loopback that accepts one key, forwards connections to ports on loopback, and keeps its logins."""

from __future__ import annotations

import contextlib
import select
import socket
import threading
from contextlib import contextmanager
from typing import TYPE_CHECKING

import paramiko

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


class JumpHost:
    """The server: ``connections`` are all that it has accepted, ``users`` those that logged in."""

    def __init__(self, directory: Path, listener: socket.socket) -> None:
        self.key_file, self.endpoint = directory / "my key", f"127.0.0.1:{listener.getsockname()[1]}"
        self.key, self._host_key = paramiko.ECDSAKey.generate(), paramiko.ECDSAKey.generate()
        self.key.write_private_key_file(str(self.key_file))
        name = f"[127.0.0.1]:{listener.getsockname()[1]}"
        self.known_hosts_line = f"{name} {self._host_key.get_name()} {self._host_key.get_base64()}\n"
        self.connections: list[paramiko.Transport] = []
        self.users: list[str] = []
        threading.Thread(target=self._accept, args=(listener,), daemon=True).start()

    def disconnect(self) -> None:
        """Close all connections."""
        for transport in self.connections:
            transport.close()

    def _accept(self, listener: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while True:
                transport = paramiko.Transport(listener.accept()[0])
                self.connections.append(transport)
                transport.add_server_key(self._host_key)
                login = _Login(self)
                transport.start_server(threading.Event(), login)
                threading.Thread(target=login.forward, args=(transport,), daemon=True).start()


class _Login(paramiko.ServerInterface):
    def __init__(self, server: JumpHost) -> None:
        self._server = server
        self._targets: dict[int, socket.socket] = {}

    def get_allowed_auths(self, username: str) -> str:
        del username
        return "publickey"

    def check_auth_publickey(self, username: str, key: paramiko.PKey) -> int:
        if key != self._server.key:
            return paramiko.common.AUTH_FAILED
        self._server.users.append(username)
        return paramiko.common.AUTH_SUCCESSFUL

    def check_channel_direct_tcpip_request(self, chanid: int, origin: object, destination: tuple[str, int]) -> int:
        del origin
        try:
            self._targets[chanid] = socket.create_connection(("127.0.0.1", destination[1]))
        except OSError:
            return paramiko.common.OPEN_FAILED_CONNECT_FAILED
        return paramiko.common.OPEN_SUCCEEDED

    def forward(self, transport: paramiko.Transport) -> None:
        while channel := transport.accept():
            threading.Thread(target=_copy, args=(channel, self._targets.pop(channel.chanid)), daemon=True).start()


def _copy(channel: paramiko.Channel, target: socket.socket) -> None:
    with contextlib.suppress(OSError, EOFError), channel, target:
        while True:
            inwards = channel.fileno() in select.select([channel.fileno(), target.fileno()], [], [])[0]
            if not (data := (channel if inwards else target).recv(65536)):
                return
            (target if inwards else channel).sendall(data)


@contextmanager
def jump_host(directory: Path) -> Iterator[JumpHost]:
    """Serve until the end."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        server = JumpHost(directory, listener)
        try:
            yield server
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            server.disconnect()
