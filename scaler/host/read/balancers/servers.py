"""Read the servers to which the load balancers of a host send traffic."""

import contextlib
import os
import re
from typing import List

from scaler.host.common import ESTABLISHED, Json, sockets
from scaler.host.haproxy import AdminSocket
from scaler.host.read.balancer import proxies, resolve

_ADMIN_SOCKET = re.compile(r"""(?m)^\s*stats\s+socket\s+["']?(?:unix@)?(/[^\s"']+)[^#\n]*\slevel\s+admin\b""")
# Each process has its own states.
_SEVERAL_PROCESSES = re.compile(r"(?m)^\s*nbproc\s+(?!1\b)")


def read(*, paths: List[str]) -> Json:
    """Return each load balancer with its files and states, the addresses of servers' names, and the real ``paths``."""
    running = proxies()
    for program in running:
        text = "\n".join(program["files"].values())
        for path in () if _SEVERAL_PROCESSES.search(text) else _ADMIN_SOCKET.findall(text):
            with contextlib.suppress(OSError):
                program.update(read_states(path=path), socket=path)
    real_paths = {path: os.path.realpath(path) for path in paths}
    return {"running": running, "addresses": resolve(running), "real_paths": real_paths}


def read_states(*, path: str) -> Json:
    return {"states": AdminSocket(path).states()}


def read_connections(*, addresses: List[str]) -> Json:
    """Return the connections to ``addresses``. The kernel also knows those of processes before a reload."""
    connections = [each for each in sockets(ESTABLISHED) if each.peer in addresses]
    return {"ports": [(each.port, each.peer_port) for each in connections]}
