"""Read and set the state of the servers in a running HAProxy, through the admin socket on its host."""

from __future__ import annotations

import csv
from typing import TYPE_CHECKING, Literal, NamedTuple

from scaler.clients.timeouts import scaled
from scaler.errors import StepError

if TYPE_CHECKING:
    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host

BACKEND = "masters"
# HAProxy's code for a passed HTTP check. The status UP alone is not enough: a server has it before its first check.
_PASSED = "L7OK"
_CLIENT = """
import socket, sys
talk = socket.socket(socket.AF_UNIX)
talk.settimeout(float(sys.argv[3]))
try:
    talk.connect(sys.argv[1])
except (FileNotFoundError, ConnectionRefusedError) as e:
    sys.exit("it is stopped, or has another admin socket (%s)" % e.strerror)
talk.sendall(sys.argv[2].encode() + b"\\n")
for block in iter(lambda: talk.recv(65536), b""):
    sys.stdout.buffer.write(block)
"""


class Server(NamedTuple):
    """A server of the backend: its HOST:PORT, whether it gets new connections, and the status as HAProxy reports it."""

    name: str
    address: str
    up: bool
    status: str

    @property
    def disabled(self) -> bool:
        """Whether a command on the admin socket took the server out of service."""
        return self.status.startswith(("DRAIN", "MAINT"))


def servers(ssh: Ssh, host: Host, socket: str) -> tuple[Server, ...]:
    """Return the servers of the backend ``masters``, as the running process reports them."""
    lines = _send_command(ssh, host, socket, "show stat").lstrip("# ").splitlines()
    rows = [row for row in csv.DictReader(lines) if row["pxname"] == BACKEND and row["svname"] != "BACKEND"]
    return tuple(
        Server(
            row["svname"],
            row["addr"],
            # While a check runs, HAProxy shows the result of the last one after an asterisk.
            up=row["status"].startswith("UP") and row["check_status"].removeprefix("* ") == _PASSED,
            status=f"{row['status']} {row['check_status']} {row.get('last_chk', '')}".strip(),
        )
        for row in rows
    )


def set_state(ssh: Ssh, host: Host, socket: str, server: str, state: Literal["ready", "drain"]) -> None:
    """Enable (ready) or disable (drain) new connections to ``server``; raises StepError if HAProxy refuses."""
    result = _send_command(ssh, host, socket, f"set server {BACKEND}/{server} state {state}").strip()
    if result:
        raise StepError(f"{host.name}: HAProxy did not set {server} to {state}: {result}")


def _send_command(ssh: Ssh, host: Host, socket: str, command: str) -> str:
    result = ssh.run(host, [host.connection.python, "-c", _CLIENT, socket, command, str(scaled(5))])
    if result.status != 0:
        why = (result.err.strip().splitlines() or ["no answer"])[-1]
        raise StepError(
            f"{host.name}: HAProxy does not answer on {socket}: {why}", hint="systemctl status haproxy there"
        )
    return result.out
