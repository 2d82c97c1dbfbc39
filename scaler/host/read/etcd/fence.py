"""Find out whether permanently lost hosts run etcd or an API server."""

import socket
from concurrent.futures import ThreadPoolExecutor
from typing import List, Tuple

from scaler.host.common import Json
from scaler.host.timeouts import scaled

_CONNECT_SECONDS = 2


def _accepts(target: Tuple[str, int]) -> bool:
    try:
        socket.create_connection(target, scaled(_CONNECT_SECONDS)).close()
    except OSError:
        return False
    return True


def read(addresses: List[str], api_port: int) -> Json:
    """Return the components that accept a connection from this host, for each address that has any."""
    components = {2380: "etcd", api_port: "kube-apiserver"}
    targets = [(address, port) for address in addresses for port in components]
    running: Json = {}
    with ThreadPoolExecutor(len(targets) or 1) as pool:
        for (address, port), accepts in zip(targets, pool.map(_accepts, targets)):
            if accepts:
                running.setdefault(address, []).append(components[port])
    return {"running": running}
