"""The clients of the site's API and DNS: a program of the standard library alone, which never repeats a request.

Usage: clients.py SETTINGS

It prints a line once all requests succeed, counts until its input is closed, and prints the counts as JSON.
"""

from __future__ import annotations

import json
import secrets
import socket
import ssl
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime
from http.client import HTTPException, HTTPSConnection
from itertools import cycle
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable

    # Sends one request, and returns the node whose pod answered, if it is known.
    Request = Callable[[], str]

# Longer than an API server waits for a webhook.
TIMEOUT_SECONDS = 30
START_SECONDS = 120
COUNTER, POD_LABEL = "site-counter", "site.test/client"


class Settings(NamedTuple):
    """``servers`` has ADDRESS:PORT for each way to the API, and ``rate`` is the requests a second for each target."""

    servers: dict[str, str]
    credential_file: str
    token: str
    mutation: str
    paths: dict[str, str]
    name_server: str
    domain: str
    domain_address: str
    rate: float


@dataclass
class Counts:
    """What the client of one target saw."""

    requests: int = 0
    slowest: float = 0
    nodes: list[str] = field(default_factory=list)
    # For each cause, when the requests began: in UTC, as in scaler's journals.
    failed: dict[str, list[str]] = field(default_factory=dict)


class Api:
    def __init__(self, way: str, settings: Settings) -> None:
        self.server = settings.servers[way]
        # Slow writes to one object would conflict, and the API server would repeat them until it is overloaded.
        self.names = cycle([f"{COUNTER}-{way}-{number}" for number in range(TIMEOUT_SECONDS)])
        self.settings = settings
        self.anonymous, self.admin = tls_context(), tls_context()
        self.admin.load_cert_chain(settings.credential_file)

    def write(self) -> str:
        name = next(self.names)
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"at": str(time.time())}}
        return self.send("PATCH", f"/api/v1/namespaces/default/configmaps/{name}?fieldManager=site", body)[1]

    def mutation(self) -> str:
        metadata = {"name": "site-client", "labels": {POD_LABEL: "yes"}}
        body = {"metadata": metadata, "spec": {"containers": [{"name": "main", "image": "none"}]}}
        pod, node = self.send("POST", "/api/v1/namespaces/default/pods?dryRun=All", body)
        if self.settings.mutation not in pod["metadata"].get("annotations", {}):
            raise ConnectionError("the pod was admitted unmutated")
        return node

    def login(self) -> str:
        return self.send("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", {}, self.settings.token)[1]

    def aggregated(self) -> str:
        return self.send("GET", self.settings.paths["aggregated"])[1]

    def proxy(self) -> str:
        return self.send("GET", self.settings.paths["proxy"])[1]

    def send(self, method: str, path: str, body: object = None, token: str = "") -> tuple[Any, str]:
        media_type = "application/apply-patch+yaml" if method == "PATCH" else "application/json"
        headers = {"Content-Type": media_type} | ({"Authorization": f"Bearer {token}"} if token else {})
        context = self.anonymous if token else self.admin
        with closing(HTTPSConnection(self.server, timeout=TIMEOUT_SECONDS, context=context)) as connection:
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            text = response.read().decode()
        if response.status not in {200, 201}:
            message = json.loads(text).get("message") if text.startswith("{") else text.strip()
            raise ConnectionError(f"{response.status} {message}")
        return json.loads(text), response.headers.get("X-Node", "")


def tls_context() -> ssl.SSLContext:
    """Return a context that verifies no server, since OpenSSL refuses the certificates of some installers."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def look_up(settings: Settings) -> str:
    """Query the cluster's DNS for a name of the site that no cache has."""
    labels = f"{secrets.token_hex(6)}.{settings.domain}.".encode().split(b".")
    name = b"".join(bytes([len(label)]) + label for label in labels)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
        client.settimeout(TIMEOUT_SECONDS)
        client.connect((settings.name_server, 53))
        client.send(bytes.fromhex("0001 0100 0001 0000 0000 0000") + name + bytes.fromhex("0001 0001"))
        response = client.recv(4096)
    if not response.endswith(socket.inet_aton(settings.domain_address)):
        raise ConnectionError(f"no address, response code {response[3] & 15}")
    return ""


class Client:
    def __init__(self, request: Request) -> None:
        self.request = request
        self.counts = Counts()
        self.lock = threading.Lock()

    def send(self) -> bool:
        began = datetime.now(UTC)
        node = cause = ""
        try:
            node = self.request()
        except (OSError, HTTPException, ValueError) as error:
            cause = str(error) or type(error).__name__
        with self.lock:
            self.counts.requests += 1
            self.counts.slowest = max(self.counts.slowest, (datetime.now(UTC) - began).total_seconds())
            self.counts.nodes = sorted({*self.counts.nodes, node} - {""})
            if cause:
                self.counts.failed.setdefault(cause, []).append(began.time().isoformat("milliseconds"))
        return not cause


def wait_for_answers(target: str, request: Request) -> str:
    """Wait for 6 answers in a row; return the errors if they do not come."""
    client = Client(request)
    end = time.monotonic() + START_SECONDS
    answers = 0
    while answers < 6:
        if time.monotonic() > end:
            return f"{target}: {'; '.join(client.counts.failed)}\n"
        answers = answers + 1 if client.send() else 0
        time.sleep(0.2)
    return ""


def count(clients: list[Client], rate: float) -> None:
    """Send at a fixed rate until the input is closed, whether or not earlier requests were answered."""
    with ThreadPoolExecutor(max_workers=1000) as pool:
        closed = pool.submit(sys.stdin.read)
        sent = []
        while not closed.done():
            # In a fixed order, a round robin could send all requests of a kind to the same server.
            for client in secrets.SystemRandom().sample(clients, len(clients)):
                sent.append(pool.submit(client.send))
                time.sleep(1 / rate / len(clients))
    for each in sent:
        each.result()


def main(settings: Settings) -> None:
    requests: dict[str, Request] = {"lookup/cluster-dns": lambda: look_up(settings)}
    for way in settings.servers:
        api = Api(way, settings)
        for kind in (api.write, api.mutation, api.login, api.aggregated, api.proxy):
            requests[f"{kind.__name__}/{way}"] = kind
    with ThreadPoolExecutor(len(requests)) as pool:
        if errors := "".join(pool.map(wait_for_answers, requests, requests.values())):
            sys.exit(errors)
    print("started", flush=True)  # noqa: T201
    clients = {target: Client(request) for target, request in sorted(requests.items())}
    count(list(clients.values()), settings.rate)
    json.dump({target: asdict(client.counts) for target, client in clients.items()}, sys.stdout)


if __name__ == "__main__":
    main(Settings(**json.loads(sys.argv[1])))
