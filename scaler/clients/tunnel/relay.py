"""Copy data between a socket and a forwarded SSH channel."""

from __future__ import annotations

import socket
import threading
from contextlib import suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import paramiko

_BLOCK_BYTES = 1 << 16


def as_socket(channel: paramiko.Channel) -> socket.socket:
    """Return a real socket for ``channel``, as TLS needs one. Nothing listens; closing it closes the channel."""
    near, far = socket.socketpair()
    threading.Thread(target=relay, args=(far, channel), daemon=True).start()
    return near


def relay(client: socket.socket, channel: paramiko.Channel) -> None:
    """Copy in both directions until one side ends, and close both. Any error shows as the connection's end."""
    sender = threading.Thread(target=_send, args=(client, channel), daemon=True)
    sender.start()
    with suppress(Exception):
        while data := channel.recv(_BLOCK_BYTES):
            client.sendall(data)
            if not channel.recv_ready():
                # sshd sets TCP_NODELAY only for sessions. Without one, it holds back its next packet until this one
                # is acknowledged, which takes 40 ms unless something is sent.
                with suppress(Exception):
                    channel.get_transport().send_ignore(4)
    with suppress(OSError):
        client.shutdown(socket.SHUT_RDWR)
    channel.close()
    sender.join()
    client.close()


def _send(client: socket.socket, channel: paramiko.Channel) -> None:
    with suppress(Exception), channel:
        while data := client.recv(_BLOCK_BYTES):
            channel.sendall(data)
