"""Resolve names and open TCP connections from a host, all at once and within one timeout."""

import queue
import socket
import threading
import time
from typing import List, Sequence, Tuple

from scaler.host.common import Json
from scaler.host.timeouts import limit_text, scaled


class Connector(threading.Thread):
    """Connects to all addresses of ``host`` at once; one that accepts is enough, as for a Go program.

    ``result`` is valid at any time, since a resolver may never answer.
    """

    def __init__(self, host: str, port: int, seconds: float) -> None:
        super().__init__(daemon=True)
        self.result: Json = {"host": host, "port": port, "addresses": []}
        self.result["error"] = "timed out after " + limit_text(seconds)

    def run(self) -> None:
        try:
            answers = socket.getaddrinfo(self.result["host"], None, type=socket.SOCK_STREAM)
        except (OSError, ValueError) as e:
            self.result["error"] = getattr(e, "strerror", "") or str(e)
            return
        self.result["addresses"] = sorted({str(answer[4][0]) for answer in answers})
        errors: "queue.Queue[str]" = queue.Queue()
        for address in self.result["addresses"]:
            threading.Thread(target=self.connect, args=(address, errors), daemon=True).start()
        for _ in self.result["addresses"]:
            self.result["error"] = errors.get()
            if not self.result["error"]:
                return

    def connect(self, address: str, errors: "queue.Queue[str]") -> None:
        try:
            socket.create_connection((address, self.result["port"])).close()
        except OSError as e:
            errors.put(e.strerror or str(e))
        else:
            errors.put("")


def run_all(threads: Sequence[threading.Thread], seconds: float) -> None:
    """Start ``threads``, and wait until they have ended or ``seconds`` have passed."""
    end = time.monotonic() + scaled(seconds)
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(max(0.0, end - time.monotonic()))


def probe(targets: List[Tuple[str, int]], seconds: float) -> Json:
    """Return the addresses of each target, and why it accepts no connection."""
    attempts = [Connector(host, port, seconds) for host, port in targets]
    run_all(attempts, seconds)
    return {"connections": [dict(attempt.result) for attempt in attempts]}
