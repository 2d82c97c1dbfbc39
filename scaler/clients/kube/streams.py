"""exec and port-forward over a WebSocket. In their protocol, the first byte of each message names a channel."""

from __future__ import annotations

import base64
import http.client
import io
import json
import os
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import httpcore2 as httpcore
from wsproto import ConnectionType, events
from wsproto.connection import Connection
from wsproto.utilities import LocalProtocolError

from scaler.clients.kube.errors import CommandError, KubeError, NoAnswerError, SilentServerError
from scaler.clients.timeouts import limit_text, scaled

if TYPE_CHECKING:
    from collections.abc import Iterator

_STDOUT, _STDERR, _STATUS = 1, 2, 3
_DATA, _ERROR = 0, 1


def upgrade_headers() -> dict[str, str]:
    """Return the headers that ask for a WebSocket, in the one protocol that all supported versions speak."""
    return {
        "Connection": "Upgrade",
        "Upgrade": "websocket",
        "Sec-WebSocket-Version": "13",
        "Sec-WebSocket-Key": base64.b64encode(os.urandom(16)).decode(),
        "Sec-WebSocket-Protocol": "v4.channel.k8s.io",
    }


class Channels:
    """A WebSocket to a pod, which is used for at most ``seconds``; ``action`` names it in errors."""

    def __init__(self, stream: httpcore.NetworkStream, action: str, seconds: float) -> None:
        self._stream, self._action, self._seconds = stream, action, seconds
        self._deadline = time.monotonic() + scaled(seconds)
        self._socket = Connection(ConnectionType.CLIENT)

    def read_output(self) -> str:
        """Return the standard output of a command once it has ended; raises CommandError if it failed."""
        received = {channel: bytearray() for channel in (_STDOUT, _STDERR, _STATUS)}
        for channel, data in self._messages():
            received.get(channel, bytearray()).extend(data)
        stdout, stderr, result = (each.decode(errors="replace") for each in received.values())
        try:
            status = json.loads(result)
        except ValueError as e:
            raise SilentServerError(f"{self._action}: the connection was closed before the command ended") from e
        if status.get("status") == "Success":
            return stdout
        for cause in (status.get("details") or {}).get("causes") or ():
            if cause.get("reason") == "ExitCode":
                raise CommandError(int(cause["message"]), stderr)
        raise KubeError(f"{self._action}: {status.get('message')}")

    def fetch(self, path: str) -> bytes:
        """Return the body of the response to a GET of ``path`` from the forwarded port."""
        request = f"GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n".encode()
        self._send(events.BytesMessage(bytes([_DATA]) + request))
        reader: Any = _Reader(self._forwarded())
        try:
            with http.client.HTTPResponse(reader) as response:
                response.begin()
                return response.read()
        except (OSError, http.client.HTTPException) as e:
            raise KubeError(f"{self._action}: nothing answers through the forwarded port: {e}") from e

    def _forwarded(self) -> Iterator[bytes]:
        # Each channel starts with the number of the port, in two bytes.
        skip = {_DATA: 2, _ERROR: 2}
        for channel, message in self._messages():
            data, skip[channel] = message[skip[channel] :], max(0, skip[channel] - len(message))
            if data and channel == _ERROR:
                raise KubeError(f"{self._action}: {data.decode(errors='replace')}")
            if data:
                yield data

    def _messages(self) -> Iterator[tuple[int, bytes]]:
        message = b""
        while data := self._receive():
            self._socket.receive_data(data)
            for event in self._socket.events():
                if isinstance(event, events.CloseConnection):
                    return
                if isinstance(event, events.Ping):
                    self._send(event.response())
                elif isinstance(event, events.BytesMessage):
                    message += event.data
                    if event.message_finished and message:
                        yield message[0], message[1:]
                        message = b""

    def _receive(self) -> bytes:
        try:
            return self._stream.read(65536, max(0.001, self._deadline - time.monotonic()))
        except httpcore.TimeoutException as e:
            raise NoAnswerError(f"{self._action}: no end within {limit_text(self._seconds)}") from e
        except httpcore.NetworkError:
            return b""

    def _send(self, event: events.Event) -> None:
        # If the other side has closed the connection, its last messages say why.
        with suppress(httpcore.NetworkError, httpcore.TimeoutException, LocalProtocolError):
            self._stream.write(self._socket.send(event), scaled(self._seconds))


class _Reader(io.RawIOBase):
    """Chunks of bytes as the socket that http.client reads."""

    def __init__(self, chunks: Iterator[bytes]) -> None:
        self._chunks, self._left = chunks, b""

    def makefile(self, _mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:  # noqa: ANN401 - any writable buffer
        data = self._left or next(self._chunks, b"")
        size = min(len(data), len(buffer))
        buffer[:size], self._left = data[:size], data[size:]
        return size
