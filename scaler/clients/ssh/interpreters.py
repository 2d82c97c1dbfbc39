"""Keep Python running on hosts that are read again and again: its start takes several times as long as most reads.

``host/interpreter.py`` is the host's side. Changes always get a command of their own, which sudo logs.
"""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Self

from scaler.clients import host_sources
from scaler.clients.ssh import login
from scaler.clients.ssh.sudo import BEGIN
from scaler.clients.timeouts import scaled

if TYPE_CHECKING:
    from collections.abc import Sequence

    import paramiko


class ReadingProgram(str):
    """The input for ``python -`` that changes nothing on a host; ``loader`` is the part that loads its modules."""

    __slots__ = ("loader",)
    loader: str

    def __new__(cls, text: str, loader: str) -> Self:
        """Return ``text`` with its ``loader``."""
        program = super().__new__(cls, text)
        program.loader = loader
        return program


def command(python: str) -> tuple[list[str], str]:
    """Return the command that starts an interpreter, and the beginning of its input."""
    program = host_sources.loader("scaler.host.interpreter", 1) + "module.serve()\n"
    return host_sources.command_reading(python, program.encode(), "reads"), program


class Interpreter:
    """A Python on a host, for one program at a time. Its methods raise the errors of paramiko and of sockets."""

    def __init__(self, writer: paramiko.ChannelFile, reader: paramiko.ChannelFile) -> None:
        # paramiko ends the input when the writer is collected.
        self._writer = writer
        self._reader, self._channel = reader, reader.channel
        self._loaders: set[str] = set()

    def start(self, first_input: str) -> bool:
        """Send the ``first_input`` of its command; return whether it runs."""
        self._send(first_input)
        while line := self._reader.readline():
            if line.endswith(f"{BEGIN}\n".encode()):
                break
        return bytes(self._reader.readline()) == b"\n"

    def answers(self) -> bool:
        """Return whether it still runs; raises TimeoutError if its host is silent for as long as a login may take."""
        self._channel.settimeout(scaled(login.CONNECT_TIMEOUT))
        self._send("\n")
        return bytes(self._reader.readline()) == b"\n"

    def run(self, program: ReadingProgram, arguments: Sequence[str], timeout: float) -> tuple[int, str, str]:
        """Return the exit status, the standard output and the standard error of ``program``."""
        preload = 0 if program.loader in self._loaders else program.index(program.loader) + len(program.loader)
        self._loaders.add(program.loader)
        self._channel.settimeout(scaled(timeout))
        self._send(json.dumps({"program": program, "arguments": arguments, "preload": preload}) + "\n")
        header = self._reader.readline()
        if not header.endswith(b"\n"):
            raise EOFError
        status, out_bytes, err_bytes = map(int, header.split())
        return status, self._read(out_bytes), self._read(err_bytes)

    def close(self) -> None:
        """Let it end."""
        self._channel.close()

    def _send(self, text: str) -> None:
        """Send ``text``; if the interpreter has ended, the next read shows that."""
        try:
            self._channel.sendall(text.encode())
        except OSError:
            if not self._channel.closed:
                raise

    def _read(self, size_bytes: int) -> str:
        data = self._reader.read(size_bytes)
        if len(data) < size_bytes:
            raise EOFError
        return data.decode(errors="replace")
