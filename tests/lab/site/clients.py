"""The clients of the site: a program of the standard library alone, which never repeats a request.

Usage: clients.py RATE NAME=ADDRESS:PORT...

It prints a line once all targets answer, counts until its input is closed, and prints the counts as JSON.
"""

from __future__ import annotations

import asyncio
import json
import sys
import time
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]

CONNECT_SECONDS = 4
ANSWER_SECONDS = 10
START_SECONDS = 60
# The pods send 4 KiB at once, and as much in each further second.
DOWNLOAD_SECONDS = 5
DOWNLOAD_BYTES = 4096 * (DOWNLOAD_SECONDS + 1)
# No multiple of the requests' interval, or a round robin would send all downloads to the same server.
DOWNLOAD_EVERY = 0.93


@dataclass
class Counts:
    """What the clients of one target saw."""

    requests: int = 0
    kept_alive: int = 0
    downloads: int = 0
    longest_gap: float = 0
    nodes: list[str] = field(default_factory=list)
    # For each cause, when the requests began: in UTC, as in scaler's journals.
    failed: dict[str, list[str]] = field(default_factory=dict)
    cut: dict[str, list[str]] = field(default_factory=dict)


class Client:
    def __init__(self, target: str, source: tuple[str, int] | None = None) -> None:
        self.address, self.port = target.split(":")
        self.source = source
        self.counts = Counts()
        self.idle: list[Connection] = []
        self.answered_at = time.monotonic()

    async def run(self, rate: float, until: asyncio.Task[Any]) -> None:
        downloads = asyncio.create_task(repeat(self.download, DOWNLOAD_EVERY, until))
        # So the requests also cover the first seconds after a change.
        await repeat(self.request, 1 / rate, downloads)
        await downloads
        self.end_gap()

    async def request(self) -> None:
        self.counts.requests += 1
        if await self.get("/", self.counts.failed, keep_alive=self.counts.requests % 2 == 0):
            self.end_gap()

    async def download(self) -> None:
        self.counts.downloads += 1
        await self.get("/download", self.counts.cut, keep_alive=False)

    def end_gap(self) -> None:
        now = time.monotonic()
        self.counts.longest_gap = max(self.counts.longest_gap, now - self.answered_at)
        self.answered_at = now

    async def get(self, path: str, failures: dict[str, list[str]], *, keep_alive: bool) -> bool:
        began = datetime.now(UTC)
        phase = "connecting"
        writer = None
        try:
            reader, writer = await self.connect(keep_alive=keep_alive)
            phase = "waiting for the answer"
            lines = [f"GET {path} HTTP/1.1", "Host: site", f"Connection: {'keep-alive' if keep_alive else 'close'}"]
            writer.write("\r\n".join([*lines, "", ""]).encode())
            async with asyncio.timeout(ANSWER_SECONDS):
                headers = parse_head(await reader.readuntil(b"\r\n\r\n"))
            phase = f"reading from the pod on {headers['x-node']}"
            async with asyncio.timeout(ANSWER_SECONDS + DOWNLOAD_SECONDS):
                await reader.readexactly(int(headers["content-length"]))
        except (OSError, EOFError) as error:
            cause = "closed" if isinstance(error, EOFError) else str(error) or "timeout"
            failures.setdefault(f"{phase}: {cause}", []).append(began.time().isoformat("milliseconds"))
            if writer:
                writer.close()
            return False
        self.counts.nodes = sorted({*self.counts.nodes, headers["x-node"]})
        if keep_alive and headers.get("connection") != "close":
            self.idle.append((reader, writer))
        else:
            writer.close()
        return True

    async def connect(self, *, keep_alive: bool) -> Connection:
        while keep_alive and self.idle:
            reader, writer = self.idle.pop(0)
            # A server may close an idle connection.
            if not reader.at_eof():
                self.counts.kept_alive += 1
                return reader, writer
            writer.close()
        async with asyncio.timeout(CONNECT_SECONDS):
            return await asyncio.open_connection(self.address, self.port, local_addr=self.source)


def parse_head(head: bytes) -> dict[str, str]:
    """Return the headers of a successful response."""
    status, *lines = head.decode().lower().strip().splitlines()
    headers = {}
    for line in lines:
        name, _, value = line.partition(":")
        headers[name] = value.strip()
    if status.split()[1] != "200":
        raise ConnectionError(f"{status}, backend {headers.get('x-backend') or 'none'}")
    return headers


async def wait_for_answers(name: str, target: str) -> None:
    """Wait for 20 answers in a row: pods are Ready before kube-proxy and the load balancer know it."""
    # A try before kube-proxy's rules leaves a conntrack entry, which fails connections from its port for two minutes.
    # Linux gives odd ports to bound sockets and even ones to others, so the counted requests meet no such entry.
    client = Client(target, source=("0.0.0.0", 0))
    failures: dict[str, list[str]] = {}
    end = time.monotonic() + START_SECONDS
    answers = 0
    while answers < 20:
        if time.monotonic() > end:
            sys.exit(f"{name} at {target} does not answer: {', '.join(failures)}")
        answers = answers + 1 if await client.get("/", failures, keep_alive=False) else 0
        await asyncio.sleep(0.05)


async def repeat(send: Callable[[], Coroutine[Any, Any, None]], every: float, until: asyncio.Task[Any]) -> None:
    """Send at a fixed rate, whether or not earlier requests were answered."""
    due = time.monotonic()
    async with asyncio.TaskGroup() as running:
        while not until.done():
            running.create_task(send())
            due = max(due + every, time.monotonic())
            await asyncio.sleep(due - time.monotonic())


async def main(rate: float, targets: dict[str, str]) -> None:
    await asyncio.gather(*(wait_for_answers(name, target) for name, target in targets.items()))
    clients = {name: Client(target) for name, target in targets.items()}
    closed = asyncio.create_task(asyncio.to_thread(sys.stdin.read))
    async with asyncio.TaskGroup() as running:
        for client in clients.values():
            running.create_task(client.run(rate, closed))
        print("started", flush=True)  # noqa: T201
    json.dump({name: asdict(client.counts) for name, client in clients.items()}, sys.stdout)


if __name__ == "__main__":
    asyncio.run(main(float(sys.argv[1]), dict(word.split("=") for word in sys.argv[2:])))
