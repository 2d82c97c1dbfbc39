"""Writes ConfigMaps through a load balancer, many times a second, over ever new connections, and counts.

There are few of them, so that the cluster's controllers are not kept busy by what only a test needs; each write names
the version that the one before it was answered with, so that a write that was lost later is a conflict. One that fails
is tried again for a second. Runs on any host (standard library only). Reads its settings as JSON from standard input,
ends when that is closed, and prints what came of it.
"""

from __future__ import annotations

import http.client
import json
import ssl
import sys
import tempfile
import threading
import time
from pathlib import Path
from typing import Any

# A write that fails is tried again for so long.
AGAIN_SECONDS = 1
# nginx has no health checks: now and then it lets a new connection wait a whole second for a master that is lost.
CONNECT_SECONDS = 0.3
# The check after the last write is repeated for so long: its connection may be closed like any other.
CHECK_SECONDS = 30
# ConfigMaps that are written in turn.
MAPS = 20
# Seconds without an answered write from which on the time is reported.
NOTED = 0.1


class Writer:
    def __init__(self, settings: dict[str, Any]) -> None:
        self.settings = settings
        directory = tempfile.mkdtemp()
        pair = Path(directory) / "pair.pem"
        pair.write_text(settings["certificate"] + settings["key"])
        # OpenSSL refuses certificates that Kubernetes accepts. The caller verifies each one that a server has sent.
        self.certificates: set[bytes] = set()
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.check_hostname, self.tls.verify_mode = False, ssl.CERT_NONE
        self.tls.load_cert_chain(pair)
        pair.unlink()
        Path(directory).rmdir()
        self.written = 0
        # By map: what the last write that was answered put there, and the version it was answered with.
        self.numbers: dict[str, int] = {}
        self.versions: dict[str, str] = {}
        self.lost: list[str] = []
        # First tries that failed, and writes that were not answered in their time.
        self.retried: list[str] = []
        self.failures: list[str] = []
        self.unsure: set[str] = set()
        # (seconds, when it ended) of each time without an answered write that an operator would ask about.
        self.gaps: list[tuple[float, str]] = []
        self.slowest = 0.0
        self.open: http.client.HTTPSConnection | None = None

    def ask(self, method: str, path: str, body: object = None, seconds: float = 10) -> Any:
        connection = self.open or http.client.HTTPSConnection(
            self.settings["host"], self.settings["port"], timeout=seconds, context=self.tls
        )
        self.open = None
        try:
            if connection.sock is None and self.settings["per_connection"] > 1:
                connection.timeout = min(seconds, CONNECT_SECONDS)
                connection.connect()
            if connection.sock is not None:
                connection.sock.settimeout(seconds)
            text = None if body is None else json.dumps(body)
            connection.request(method, path, body=text, headers={"Content-Type": "application/json"})
            self.certificates.add(connection.sock.getpeercert(binary_form=True) or b"")
            answer = connection.getresponse()
            said = answer.read()
            if answer.status >= 300:
                raise OSError(f"HTTP {answer.status}: {said[:200].decode(errors='replace')}")
            self.open = connection if self.written % self.settings["per_connection"] else None
            return json.loads(said)
        finally:
            if self.open is None:
                connection.close()

    def path(self, name: str = "") -> str:
        return f"/api/v1/namespaces/{self.settings['namespace']}/configmaps" + (f"/{name}" if name else "")

    def put(self, name: str, number: int, seconds: float) -> None:
        """Create the map, or replace it if it is as the last answered write left it."""
        metadata = {"name": name}
        if name in self.versions:
            metadata["resourceVersion"] = self.versions[name]
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"number": str(number)}}
        method, path = ("PUT", self.path(name)) if name in self.versions else ("POST", self.path())
        answer = self.ask(method, path, body, seconds)
        self.numbers[name], self.versions[name] = number, answer["metadata"]["resourceVersion"]

    def inspect(self, name: str, seconds: float = 10) -> bool:
        """Return whether the map is there, and what is in it; a write that was answered must not be lost."""
        found = {item["metadata"]["name"]: item for item in self.ask("GET", self.path(), seconds=seconds)["items"]}
        number = int(found[name]["data"]["number"]) if name in found else -1
        if number < self.numbers.get(name, -1):
            self.lost.append(f"{name}: {self.numbers[name]} was answered, {number} is there")
        if name in found:
            self.numbers[name], self.versions[name] = number, found[name]["metadata"]["resourceVersion"]
        return name in found

    def write(self, until: threading.Event) -> None:
        number, last = 0, time.monotonic()
        due = last
        while not until.is_set():
            name = f"{self.settings['prefix']}-{number % MAPS}"
            number += 1
            began = time.monotonic()
            if self.answered(name, number, began):
                now = time.monotonic()
                self.written += 1
                if now - last > NOTED:
                    self.gaps.append((round(now - last, 3), time.strftime("%H:%M:%S")))
                self.slowest, last = max(self.slowest, now - began), now
            due = max(due + self.settings["every"], time.monotonic() - 1)
            until.wait(max(0.0, due - time.monotonic()))

    def answered(self, name: str, number: int, began: float) -> bool:
        """Write until it is answered; return whether it was, within the timeout."""
        failed = ""
        while not failed or time.monotonic() < began + AGAIN_SECONDS:
            left = max(0.05, began + self.settings["patience"] - time.monotonic())
            try:
                if name in self.unsure:
                    self.inspect(name, left)
                    self.unsure.discard(name)
                self.put(name, number, left)
            except (OSError, http.client.HTTPException) as e:
                self.unsure.add(name)
                said = f"{time.strftime('%H:%M:%S')} {name}: {type(e).__name__}: {e}"
                self.retried += [] if failed else [said]
                failed = said
                time.sleep(0.02)
            else:
                return True
        self.failures.append(failed)
        return False

    def end(self) -> None:
        """Check that each answered write is there, and delete the maps."""
        deadline, left = time.monotonic() + CHECK_SECONDS, list(self.numbers)
        while left:
            try:
                if self.inspect(left[-1]):
                    del self.numbers[left[-1]]  # or a repeated check would report the deleted map as lost
                    self.ask("DELETE", self.path(left[-1]))
                left.pop()
            except (OSError, http.client.HTTPException):
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.02)


def main() -> None:
    writer = Writer(json.loads(sys.stdin.readline()))
    until = threading.Event()
    thread = threading.Thread(target=writer.write, args=[until])
    began = time.monotonic()
    thread.start()
    sys.stdin.read()
    until.set()
    thread.join()
    writer.end()
    said = {
        "written": writer.written,
        "retried": writer.retried,
        "failures": writer.failures,
        "gap": max(writer.gaps, default=(0.0, ""))[0],
        "gaps": sorted(writer.gaps, reverse=True)[:5],
        "slowest": round(writer.slowest, 3),
        "seconds": round(time.monotonic() - began, 1),
        "lost": writer.lost,
        "certificates": [ssl.DER_cert_to_PEM_cert(each) for each in writer.certificates],
    }
    print(json.dumps(said))


if __name__ == "__main__":
    main()
