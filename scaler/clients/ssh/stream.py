"""A command on a host whose input and output stay open."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING, Protocol

import paramiko

from scaler.errors import UnreachableError

if TYPE_CHECKING:
    from collections.abc import Iterator


class Stream(Protocol):
    """A running command; each method raises UnreachableError if it has ended, or is silent for too long."""

    def write(self, data: bytes) -> None:
        """Send ``data`` to its standard input."""

    def read_line(self) -> bytes:
        """Return the next line of its output."""

    def close(self) -> None:
        """Close its input and output; this does not wait for its end."""


class ChannelStream:
    """A command on the host called ``name``; its own output follows the line that ends with ``mark``."""

    def __init__(self, name: str, writer: paramiko.ChannelFile, reader: paramiko.ChannelFile, mark: str) -> None:
        self._name, self._writer, self._reader, self._mark = name, writer, reader, f"{mark}\n".encode()

    def write(self, data: bytes) -> None:
        """Send ``data`` to its standard input."""
        with self._explained():
            self._writer.channel.sendall(data)

    def read_line(self) -> bytes:
        """Return the next line of its output."""
        with self._explained():
            while line := self._reader.readline():
                if not self._mark:
                    return bytes(line)
                if line.endswith(self._mark):
                    self._mark = b""
            channel = self._reader.channel
            errors = channel.recv_stderr(1 << 16).decode(errors="replace") if channel.recv_stderr_ready() else ""
            raise EOFError((errors.strip().splitlines() or ["the command has ended"])[-1])

    def close(self) -> None:
        """Close its input and output; this does not wait for its end."""
        self._reader.channel.close()

    @contextmanager
    def _explained(self) -> Iterator[None]:
        try:
            yield
        except (paramiko.SSHException, OSError, EOFError) as e:
            raise UnreachableError(f"{self._name}: {str(e) or 'no answer'}") from e
