"""Network namespaces that end with the test, in which real iptables, nft and packets can be used."""

from __future__ import annotations

import ctypes
import os
import shutil
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tests.fakes.ssh import ThisMachine

if TYPE_CHECKING:
    from collections.abc import Iterator

NEEDS_NAMESPACES = pytest.mark.skipif(
    os.geteuid() != 0 or not all(map(shutil.which, ("nft", "iptables-nft", "iptables-legacy", "ip", "nsenter"))),
    reason="takes root, nft, and iptables with both interfaces to the kernel",
)


class Namespace:
    def __init__(self, pid: int) -> None:
        self.pid, self._path = pid, f"/proc/{pid}/ns/net"

    def run(self, script: str) -> None:
        subprocess.run(["nsenter", f"--net={self._path}", "sh", "-ec", script], check=True)

    def ssh(self, replaced: dict[str, str] | None = None, pids: tuple[int, ...] = ()) -> ThisMachine:
        """Return a machine whose scripts run in the namespace, and see only the processes ``pids``."""
        enter = f"import ctypes, os; assert ctypes.CDLL(None).setns(os.open({self._path!r}, os.O_RDONLY), 0) == 0"
        return ThisMachine(pids, replaced, enter)

    def socket(self) -> socket.socket:
        def create() -> socket.socket:
            with Path(self._path).open() as file:
                assert ctypes.CDLL(None).setns(file.fileno(), 0) == 0
            return socket.socket()

        with ThreadPoolExecutor(1) as thread:
            return thread.submit(create).result()

    def link(self, name: str, address: str, other: Namespace, other_address: str) -> None:
        """Connect the interface ``name`` to ``other``, which routes everything through it."""
        self.run(f"ip link add name {name} type veth peer name eth0 netns {other.pid}")
        self.run(f"ip address add {address} dev {name}; ip link set {name} up")
        other.run(f"ip address add {other_address} dev eth0; ip link set eth0 up")
        other.run(f"ip route add default via {address.partition('/')[0]}")

    def reaches(self, server: Namespace, address: str, port: int) -> bool:
        """Return whether a connection to a listener in ``server`` succeeds."""
        with server.socket() as listener, self.socket() as client:
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            listener.bind((address, port))
            listener.listen()
            client.settimeout(0.5)
            return client.connect_ex((address, port)) == 0


@contextmanager
def namespace() -> Iterator[Namespace]:
    command = ["unshare", "--net", "sh", "-ec", "ip link set lo up; echo; read -r _ || true"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout
        assert process.stdout.readline()
        yield Namespace(process.pid)
