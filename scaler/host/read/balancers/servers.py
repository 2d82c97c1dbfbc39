"""Read the servers to which the load balancers of a host send traffic."""

import contextlib
import os
import re
import socket
import threading
import time
from typing import Dict, List, Set

from scaler.host.common import ESTABLISHED, Json, sockets
from scaler.host.haproxy import AdminSocket
from scaler.host.read.balancer import read as read_balancers
from scaler.host.timeouts import scaled

_ADMIN_SOCKET = re.compile(r"""(?m)^\s*stats\s+socket\s+["']?(?:unix@)?(/[^\s"']+)[^#\n]*\slevel\s+admin\b""")
# Each process has its own states.
_SEVERAL_PROCESSES = re.compile(r"(?m)^\s*nbproc\s+(?!1\b)")
_SERVER_NAME = r"""(?m)(?:^|[{;])[ \t]*server[ \t]+%s["']?(?:ipv[46]@)?([\w.-]*[a-zA-Z][\w.-]*)"""


def read(*, paths: List[str]) -> Json:
    """Return each load balancer with its files and states, the addresses of servers' names, and the real ``paths``."""
    running = read_balancers()["running"]
    names: Set[str] = set()
    for program in running:
        text = "\n".join(program["files"].values())
        is_nginx = program["check"][1] == "-t"
        label = "" if is_nginx else r"\S+[ \t]+"
        names.update(re.findall(_SERVER_NAME % label, text))
        for path in () if _SEVERAL_PROCESSES.search(text) else _ADMIN_SOCKET.findall(text):
            with contextlib.suppress(OSError):
                program.update(read_states(path=path), socket=path)
    real_paths = {path: os.path.realpath(path) for path in paths}
    return {"running": running, "addresses": _resolve(names), "real_paths": real_paths}


def read_states(*, path: str) -> Json:
    return {"states": AdminSocket(path).states()}


def read_connections(*, addresses: List[str]) -> Json:
    """Return the connections to ``addresses``. The kernel also knows those of processes before a reload."""
    connections = [each for each in sockets(ESTABLISHED) if each.peer in addresses]
    return {"ports": [(each.port, each.peer_port) for each in connections]}


def _resolve(names: Set[str]) -> Dict[str, List[str]]:
    """Return the addresses that this host finds within a second."""
    addresses = {}

    def resolve(name: str) -> None:
        with contextlib.suppress(OSError, UnicodeError):
            addresses[name] = sorted({str(each[4][0]) for each in socket.getaddrinfo(name, None)})

    threads = [threading.Thread(target=resolve, args=(name,), daemon=True) for name in names]
    for thread in threads:
        thread.start()
    end = time.monotonic() + scaled(1)
    for thread in threads:
        thread.join(max(0, end - time.monotonic()))
    return dict(addresses)
