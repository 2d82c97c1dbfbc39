"""Send requests from this machine, as scaler does from a host."""

from __future__ import annotations

import socket
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from scaler.clients.local.process import run
from scaler.clients.ssh import SshResult, https
from scaler.model.inventory import Connection, Host
from tests.pythons import HOST_PYTHON

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.pki.certificates import Pair

# Unchecked, since loopback is no address of a cluster's host.
HERE = Host(name="here", connection=Connection.model_construct(address="127.0.0.1", python=HOST_PYTHON))
PATH = "/version?scaler"


class Here:
    """SSH to this very machine."""

    def run(self, host: Host, argv: Sequence[str], *, stdin: str = "", timeout: float = 60) -> SshResult:
        del host
        return SshResult(*run(argv, stdin=stdin, timeout=timeout, check=False))


def put(directory: Path, name: str, pair: Pair) -> None:
    (directory / f"{name}.crt").write_bytes(pair.certificate)
    (directory / f"{name}.key").write_bytes(pair.key)


def free(count: int) -> list[int]:
    sockets = [socket.socket() for _ in range(count)]
    for each in sockets:
        each.bind(("127.0.0.1", 0))
    ports = [each.getsockname()[1] for each in sockets]
    for each in sockets:
        each.close()
    return ports


def send(*requests: https.Request, seconds: float = 5.0) -> list[https.HttpResponse]:
    return https.send(Here(), HERE, requests, seconds=seconds)


def reached(pki: Path, port: int, name: str, path: str = PATH) -> str:
    """Ask until somebody listens there; return the last reason."""
    files = {"ca_file": str(pki / "ca.crt"), "certificate": str(pki / f"{name}.crt"), "key": str(pki / f"{name}.key")}
    end = datetime.now(UTC) + timedelta(seconds=8)
    why = "refused"
    while "refused" in why and datetime.now(UTC) < end:
        why = send(https.Request(address="127.0.0.1", port=port, path=path, **files))[0].error
    return why
