"""Runs on a host by its own Python (3.6 and later, standard library only): an HTTPS client or server.

What to do comes as JSON on standard input; the answers go out as JSON.
"""

import http.client
import json
import select
import socket
import ssl
import sys
import time


def trusting(purpose, cadata, cafile):
    """Return a context that trusts only the given CAs."""
    made = ssl.create_default_context(purpose, cadata=cadata, cafile=cafile)
    # From Python 3.13 on a CA without key usage would be refused, as openssl makes them; Kubernetes takes it.
    made.verify_flags &= ~getattr(ssl, "VERIFY_X509_STRICT", 0)
    # As Kubernetes does, trust a CA that is no root (VERIFY_X509_PARTIAL_CHAIN, unnamed before Python 3.10).
    made.verify_flags |= 0x80000
    return made


def context_for(ask):
    if ask["ca"] or ask["ca_file"]:
        made = trusting(ssl.Purpose.SERVER_AUTH, ask["ca"] or None, ask["ca_file"] or None)
    else:
        made = ssl._create_unverified_context()
    if ask["certificate"]:
        made.load_cert_chain(ask["certificate"], ask["key"])
    return made


class Connection(http.client.HTTPSConnection):
    """HTTPS to an address, under another name."""

    def __init__(self, ask, seconds):
        http.client.HTTPSConnection.__init__(self, ask["address"], ask["port"], timeout=seconds)
        self.ask, self.tls = ask, context_for(ask)

    def connect(self):
        raw = socket.create_connection((self.ask["address"], self.ask["port"]), self.timeout)
        self.sock = self.tls.wrap_socket(raw, server_hostname=self.ask["name"] or self.ask["address"])


def answer(ask, seconds):
    try:
        connection = Connection(ask, seconds)
        connection.request("GET", ask["path"])
        status = connection.getresponse().status
        connection.close()
    except (OSError, ValueError, http.client.HTTPException) as e:
        return {"status": 0, "error": str(e) or type(e).__name__}
    return {"status": status, "error": "" if status == 200 else "HTTP %d" % status}


def bound(address, port, end):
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


def listen(request):
    """Answer on every port until clients of the same CA have requested the path from each, or the time is over.

    Members of etcd that already know the new host connect, too, for other paths: they are answered, but not counted.
    """
    tls = trusting(ssl.Purpose.CLIENT_AUTH, None, request["ca_file"])
    tls.load_cert_chain(request["certificate"], request["key"])
    tls.verify_mode = ssl.CERT_REQUIRED
    free = time.time() + request["seconds"]
    listeners = {bound(request["address"], port, free): port for port in request["listen"]}
    end, reached = time.time() + request["seconds"], set()
    while time.time() < end and request["clients"] > len(reached):
        for listener in select.select(list(listeners), [], [], 0.2)[0]:
            try:
                raw, peer = listener.accept()
                raw.settimeout(5)
                with tls.wrap_socket(raw, server_side=True) as talk:
                    line = talk.recv(4096).decode(errors="replace").split(" ")
                    talk.sendall(b"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n")
                    if request["path"] in line[:2]:
                        reached.add((peer[0], listeners[listener]))
            except (OSError, ValueError):
                continue
    return sorted(reached)


def main():
    request = json.loads(sys.stdin.read())
    result = listen(request) if "listen" in request else [answer(ask, request["seconds"]) for ask in request["asks"]]
    print(json.dumps(result))


main()
