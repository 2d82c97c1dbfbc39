"""Hosts on loopback addresses, each with directories of its own, on which the real script ``transfer.agent`` runs."""

from __future__ import annotations

import os
import subprocess
from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.clients.ansible.payload import CACHE, SENT_AHEAD
from scaler.errors import UNREACHABLE_HINT, UnreachableError
from scaler.host.common import RECORDS
from scaler.model.inventory import Connection, Host
from tests.pythons import HOST_PYTHON

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.clients.ssh import SshResult


def on_loopback(name: str, number: int) -> Host:
    """Return a host; inventories accept no loopback address."""
    connection = Connection(address="192.0.2.1").model_copy(update={"address": f"127.0.54.{number}"})
    return Host(name=name, connection=connection)


class AgentStream:
    """The script starts with the first write, which is its source."""

    def __init__(self, name: str, function: str, replaced: dict[str, str]) -> None:
        self.name, self._function, self._replaced = name, function, replaced
        self.process: subprocess.Popen[bytes] | None = None

    def write(self, data: bytes) -> None:
        if self.process is None:
            text = data.decode()
            for old, new in self._replaced.items():
                assert old in text, old
                text = text.replace(old, new)
            data = text.encode()
            argv = [HOST_PYTHON, "-c", f"import sys; exec(sys.stdin.buffer.read({len(data)}))", self._function]
            # A proxy that nobody may use between hosts; the mirror is exempt.
            env = {"PATH": os.defpath, "http_proxy": "http://127.0.0.1:9", "no_proxy": "127.0.54.250"}
            self.process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=env)
        assert self.process.stdin
        try:
            self.process.stdin.write(data)
            self.process.stdin.flush()
        except OSError as e:
            raise UnreachableError(f"{self.name}: {e}") from e

    def read_line(self) -> bytes:
        assert self.process
        assert self.process.stdout
        if line := self.process.stdout.readline():
            return line
        raise UnreachableError(f"{self.name}: the command has ended")

    def close(self) -> None:
        """Close its input, as sshd does when the connection ends, and wait until it has ended by itself."""
        if self.process:
            with suppress(OSError), self.process:
                pass


class Agents:
    """SSH to hosts whose files are below ``root``; ``replaced`` has changes to the scripts' text, by host."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.replaced: dict[str, dict[str, str]] = {}
        self.down: set[str] = set()
        self.streams: list[AgentStream] = []

    def run(self, host: Host, argv: Sequence[str], *, stdin: str = "", timeout: float = 60) -> SshResult:
        raise AssertionError(host, argv, stdin, timeout)

    def open(self, host: Host, argv: Sequence[str]) -> AgentStream:
        if host.name in self.down:
            raise UnreachableError(f"{host.name}: SSH does not answer", hint=UNREACHABLE_HINT)
        home = self.root / host.name
        places = {f'"{SENT_AHEAD}"': "sent", f'"{CACHE}"': "cache", f'"{RECORDS}"': "records"}
        replaced = {old: f'"{home / new}"' for old, new in places.items()} | {
            "if runs_etcd()": f'if runs_etcd("{home}/proc")'
        }
        self.streams.append(stream := AgentStream(host.name, argv[-1], replaced | self.replaced.get(host.name, {})))
        return stream
