"""Send HTTPS requests from a host, or answer them there."""

import http.client
import select
import socket
import ssl
import time
from typing import Dict, List, Set, Tuple

from scaler.facts.scripts.common import (
    Json,
    trusting,
)
from scaler.facts.scripts.timeouts import limit_text, scaled


class NamedConnection(http.client.HTTPSConnection):
    """HTTPS to an address, under another name."""

    def __init__(self, request: Json, seconds: float) -> None:
        super().__init__(request["address"], request["port"], timeout=scaled(seconds))
        ca, ca_file = request["ca"] or None, request["ca_file"] or None
        self.name = request["name"] or request["address"]
        self.tls = trusting(ca, ca_file) if ca or ca_file else ssl._create_unverified_context()
        if request["certificate"]:
            self.tls.load_cert_chain(request["certificate"], request["key"])

    def connect(self) -> None:
        raw = socket.create_connection((self.host, self.port), self.timeout)
        self.sock = self.tls.wrap_socket(raw, server_hostname=self.name)


def get(request: Json, seconds: float) -> Json:
    try:
        connection = NamedConnection(request, seconds)
        connection.request("GET", request["path"])
        status = connection.getresponse().status
        connection.close()
    except socket.timeout:
        return {"status": 0, "error": "timed out after " + limit_text(seconds)}
    except (OSError, ValueError, http.client.HTTPException) as e:
        return {"status": 0, "error": str(e) or type(e).__name__}
    return {"status": status, "error": "" if status == 200 else "HTTP %d" % status}


def send(requests: List[Json], seconds: float) -> Json:
    return {"responses": [get(request, seconds) for request in requests]}


def bind(address: str, port: int, end: float) -> socket.socket:
    """Listen on a port, once whoever had it lets it go: a listener whose caller was killed ends by itself."""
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


def listen(address: str, ports: List[int], files: Dict[str, str], path: str, clients: int, seconds: float) -> Json:
    """Answer on every port until clients of the same CA have requested the path from each, or the time is over.

    Members of etcd that already know the new host connect, too, for other paths: they are answered, but not counted.
    """
    tls = trusting(None, files["ca_file"], ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(files["certificate"], files["key"])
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
