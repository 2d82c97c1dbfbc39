"""The site's web server: its webhooks, its aggregated API, its OIDC issuer and its empty registry mirror.

Usage: server.py DIRECTORY TLS_PORT [PLAIN_PORT]

It needs only the standard library, and closes each connection, so that none hides a lost route.
"""

from __future__ import annotations

import base64
import json
import os
import signal
import ssl
import sys
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

MUTATION = "site.test/mutated"


class Handler(BaseHTTPRequestHandler):
    timeout = 30

    def handle(self) -> None:
        # Probes connect without a request, and API servers give up in the middle of one.
        with suppress(OSError, json.JSONDecodeError):
            super().handle()

    def do_GET(self) -> None:
        documents = json.loads(Path(sys.argv[1], "documents.json").read_text())
        document = documents.get(self.path.partition("?")[0])
        self.answer(404 if document is None else 200, document or {})

    def do_POST(self) -> None:
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        request = review.pop("request")
        response = {"uid": request["uid"], "allowed": True}
        if self.path.startswith("/mutate"):
            annotations = request["object"]["metadata"].get("annotations", {}) | {MUTATION: "yes"}
            patch = [{"op": "add", "path": "/metadata/annotations", "value": annotations}]
            response |= {"patchType": "JSONPatch", "patch": base64.b64encode(json.dumps(patch).encode()).decode()}
        self.answer(200, review | {"response": response})

    def answer(self, status: int, document: dict[str, Any]) -> None:
        body = json.dumps(document).encode()
        self.send_response_only(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.send_header("X-Node", os.environ.get("NODE", ""))
        self.end_headers()
        self.wfile.write(body)


class Server(ThreadingHTTPServer):
    request_queue_size = 128


def main(directory: str, *ports: str) -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(f"{directory}/server.pem")
    servers = [Server(("", int(port)), Handler) for port in ports]
    servers[0].socket = context.wrap_socket(servers[0].socket, server_side=True, do_handshake_on_connect=False)
    for server in servers:
        threading.Thread(target=server.serve_forever, daemon=True).start()
    signal.sigwait([signal.SIGTERM])


if __name__ == "__main__":
    main(*sys.argv[1:])
