"""Send HTTPS requests from a host, or answer them there."""

import http.client
import re
import select
import socket
import ssl
import time
from typing import Dict, List, Sequence, Set, Tuple

from scaler.host.common import (
    Json,
    tls_context,
)
from scaler.host.timeouts import limit_text, scaled
from scaler.host.tls import connect, handshake


def connect_for(request: Json, seconds: float) -> socket.socket:
    address, port = request["address"], request["port"]
    if request.get("plain_http"):
        return socket.create_connection((address, port), timeout=scaled(seconds))
    if request["ca"] or request["ca_file"]:
        return connect(
            address, port, seconds, **{key: request[key] for key in ("name", "ca", "ca_file", "certificate", "key")}
        )
    context = ssl._create_unverified_context()
    if request["certificate"]:
        context.load_cert_chain(request["certificate"], request["key"])
    return handshake(context, address, port, request["name"] or address, seconds)


def exchange(connection: socket.socket, address: str, port: int, path: str) -> http.client.HTTPResponse:
    client = http.client.HTTPConnection(address, port)
    client.sock = connection
    client.request("GET", path)
    return client.getresponse()


def get(request: Json, seconds: float) -> Json:
    try:
        with connect_for(request, seconds) as connection:
            unverified = isinstance(connection, ssl.SSLSocket) and connection.context.verify_mode == ssl.CERT_NONE
            pinned = bool(request["ca"] or request["ca_file"]) and unverified
            status = exchange(connection, request["address"], request["port"], request["path"]).status
    except socket.timeout:
        return {"status": 0, "error": "timed out after " + limit_text(seconds)}
    except (OSError, ValueError, http.client.HTTPException) as e:
        return {"status": 0, "error": str(e) or type(e).__name__}
    return {"status": status, "error": "" if status == 200 else "HTTP %d" % status, "pinned": pinned}


def etcd_quota(address: str, port: int, files: Dict[str, str]) -> int:
    """Return the quota of a member of etcd from its metrics."""
    with connect(address, port, 10, **files) as connection:
        metrics = exchange(connection, address, port, "/metrics").read()
    return int(float(re.findall(rb"(?m)^etcd_server_quota_backend_bytes (\S+)", metrics)[0]))


def send(requests: List[Json], seconds: float) -> Json:
    return {"responses": [get(request, seconds) for request in requests]}


def bind(address: str, port: int, end: float) -> socket.socket:
    """Listen on a port, and retry until the time ``end`` while the port is in use.

    The listener of a killed run may still hold the port; it exits at its own timeout.
    """
    while True:
        listener = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            listener.bind((address, port))
            listener.listen(16)
        except OSError:
            listener.close()
            if time.time() >= end:
                raise
            time.sleep(0.5)
        else:
            return listener


def listen(
    address: str,
    ports: List[int],
    files: Dict[str, str],
    path: str,
    clients: int,
    seconds: float,
    pinned: Sequence[str] = (),
) -> Json:
    """Serve HTTPS on ``ports``, and return each (client address, port) from which ``path`` was requested.

    Stops when there are ``clients`` such pairs, or after ``seconds``. A client needs a certificate from the CA in
    ``files``, or one of the ``pinned`` certificates, which scaler has verified. etcd members that already know the new
    host request other paths: they are answered, but not counted.
    """
    tls = tls_context(None, files["ca_file"], ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(files["certificate"], files["key"])
    for each in pinned:
        tls.load_verify_locations(cadata=each)
    tls.verify_mode = ssl.CERT_REQUIRED
    free = time.time() + scaled(seconds)
    listeners = {bind(address, port, free): port for port in ports}
    end = time.time() + scaled(seconds)
    reached: Set[Tuple[str, int]] = set()
    while time.time() < end and clients > len(reached):
        for listener in select.select(list(listeners), [], [], 0.2)[0]:
            try:
                raw, peer = listener.accept()
                raw.settimeout(scaled(5))
                with tls.wrap_socket(raw, server_side=True) as connection:
                    line = connection.recv(4096).decode(errors="replace").split(" ")
                    connection.sendall(b"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n")
                    if path in line[:2]:
                        reached.add((peer[0], listeners[listener]))
            except (OSError, ValueError):
                continue
    return {"clients": sorted(reached)}
