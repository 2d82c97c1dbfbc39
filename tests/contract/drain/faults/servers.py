"""The servers of one case on loopback: scaler's way to the API, and a webhook."""

from __future__ import annotations

import contextlib
import json
import re
import threading
from http.server import BaseHTTPRequestHandler
from typing import TYPE_CHECKING, Any

import httpx2 as httpx

from tests.servers.loopback import LoopbackServer
from tests.servers.tls import server_tls

if TYPE_CHECKING:
    from collections.abc import Callable

_ALL_NAMESPACES = re.compile(
    r"^(/api/v1|/apis/[^/]+/[^/]+)/(pods|services|endpoints|endpointslices|poddisruptionbudgets"
    r"|deployments|replicasets|replicationcontrollers|statefulsets|daemonsets)$"
)
WEBHOOK_SECONDS = 5


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        # Clients close their connections at any time.
        with contextlib.suppress(OSError, httpx.TransportError):
            super().handle()

    def log_message(self, *_: Any) -> None:
        pass

    def read_body(self) -> bytes:
        return self.rfile.read(int(self.headers.get("Content-Length", 0)))

    def respond(self, status: int, body: bytes) -> None:
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class ApiProxy(LoopbackServer):
    """Show scaler a cluster with only the nodes and workloads of ``site``, and a kube-system of its own.

    While it ``is_away``, it cuts each connection. ``before_response`` is called when the API has handled a request.
    """

    def __init__(self, http: httpx.Client, site: str) -> None:
        self.http, self.site, self.system = http, site, f"system-of-{site}"
        self.is_away = False
        self.before_response: Callable[[], None] = lambda: None
        super().__init__(_Forwarder)


class _Forwarder(_Handler):
    server: ApiProxy

    def forward(self) -> None:
        proxy, system = self.server, self.server.system.encode()
        body = self.read_body().replace(b"kube-system", system)
        self.close_connection = True
        if proxy.is_away:
            return
        headers = {name: self.headers[name] for name in ("Accept", "Content-Type", "User-Agent")}
        headers["Accept-Encoding"] = "identity"
        with proxy.http.stream(self.command, self._target(), content=body, headers=headers, timeout=None) as response:
            if "watch" in response.url.params and response.is_success:
                self._pass_events(response)
                return
            content = response.read().replace(system, b"kube-system")
        proxy.before_response()
        if not proxy.is_away:
            self.close_connection = False
            self.respond(response.status_code, content)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = forward  # noqa: N815 - as http.server names them

    def _target(self) -> httpx.URL:
        site, url = self.server.site, httpx.URL(self.path.replace("kube-system", self.server.system))
        if url.path == "/api/v1/nodes":
            selector = ",".join(filter(None, [url.params.get("labelSelector"), f"site={site}"]))
            return url.copy_set_param("labelSelector", selector)
        return url.copy_with(path=_ALL_NAMESPACES.sub(rf"\1/namespaces/{site}/\2", url.path))

    def _pass_events(self, response: httpx.Response) -> None:
        self.send_response(200)
        self.send_header("Connection", "close")
        self.end_headers()
        for chunk in response.iter_bytes():
            if self.server.is_away:
                return
            self.wfile.write(chunk)


class Webhook(LoopbackServer):
    """Answer a change of a pod's labels with the status ``denial``, or with "one timeout"; without one, admit it."""

    def __init__(self) -> None:
        self.denial: int | str | None = None
        self.was_called = False
        super().__init__(_Reviewer, server_tls())


class _Reviewer(_Handler):
    server: Webhook

    def do_POST(self) -> None:
        review = json.loads(self.read_body())
        request = review.pop("request")
        self.server.was_called = True
        is_relabelled = request["object"]["metadata"].get("labels") != request["oldObject"]["metadata"].get("labels")
        denial = self.server.denial if is_relabelled else None
        if denial == "one timeout":
            self.server.denial = None
            threading.Event().wait(WEBHOOK_SECONDS + 1)
            return
        status = {"status": {"code": denial, "message": "the labels of pods are immutable"}} if denial else {}
        review["response"] = {"uid": request["uid"], "allowed": not denial, **status}
        self.respond(200, json.dumps(review).encode())
