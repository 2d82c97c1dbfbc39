"""Query name servers from a host, as a DNS pod on it would: each server for each name, within one timeout."""

import contextlib
import socket
import struct
import threading
from typing import Dict, List, Tuple

from scaler.host.common import Json
from scaler.host.read.network.connections import run_all
from scaler.host.timeouts import scaled

A, SOA, PTR, AAAA = 1, 6, 12, 28
FAMILIES = {A: socket.AF_INET, AAAA: socket.AF_INET6}
OTHER_RECORDS = {SOA: "SOA", PTR: "PTR"}
NO_ERROR, NO_SUCH_NAME = 0, 3
RECURSION_DESIRED = 0x0100
HEADER = struct.Struct("!6H")
RECORD = struct.Struct("!HHIH")
# A label that begins with these bits is a pointer, and ends the name.
POINTER = 0xC0
# A query that gets no response is sent again.
ATTEMPTS = 3


def types_for(name: str) -> Tuple[int, ...]:
    return (PTR,) if name.endswith((".in-addr.arpa", ".ip6.arpa")) else (A, AAAA, SOA)


def build_query(number: int, name: str, kind: int) -> bytes:
    labels = b"".join(bytes([len(label)]) + label for label in name.encode().split(b"."))
    return HEADER.pack(number, RECURSION_DESIRED, 1, 0, 0, 0) + labels + struct.pack("!BHH", 0, kind, 1)


def after_name(message: bytes, at: int) -> int:
    while 0 < message[at] < POINTER:
        at += 1 + message[at]
    return at + (2 if message[at] else 1)


def parse_response(message: bytes) -> Tuple[int, int, List[str]]:
    """Return the ID, the response code, and the records: an address, or else the type. Raises ValueError."""
    records = []
    try:
        number, flags, questions, answers, _, _ = HEADER.unpack_from(message)
        at = HEADER.size
        for _ in range(questions):
            at = after_name(message, at) + 4
        for _ in range(answers):
            at = after_name(message, at)
            kind, _, _, size = RECORD.unpack_from(message, at)
            at += RECORD.size + size
            if kind in FAMILIES:
                records.append(socket.inet_ntop(FAMILIES[kind], message[at - size : at]))
            elif kind in OTHER_RECORDS:
                records.append(OTHER_RECORDS[kind])
    except (IndexError, struct.error) as e:
        raise ValueError("the response is incomplete") from e
    return number, flags & 0xF, records


class Queries(threading.Thread):
    """Queries one server; ``records`` is valid at any time, and has the names that it has resolved or denied."""

    def __init__(self, server: Tuple[str, int], names: List[str], seconds: float) -> None:
        super().__init__(daemon=True)
        self.server, self.seconds = server, seconds
        self.unanswered = dict(enumerate((name, kind) for name in names for kind in types_for(name)))
        self.records: Dict[str, List[str]] = {}

    def run(self) -> None:
        family = socket.AF_INET6 if ":" in self.server[0] else socket.AF_INET
        with contextlib.suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as client:
            client.settimeout(scaled(self.seconds) / ATTEMPTS)
            client.connect(self.server)
            for _ in range(ATTEMPTS):
                with contextlib.suppress(socket.timeout):
                    self.exchange(client)

    def exchange(self, client: socket.socket) -> None:
        for number, question in self.unanswered.items():
            client.send(build_query(number, *question))
        while self.unanswered:
            with contextlib.suppress(KeyError, ValueError):
                number, code, records = parse_response(client.recv(4096))
                name, _ = self.unanswered.pop(number)
                if code in (NO_ERROR, NO_SUCH_NAME):
                    self.records[name] = sorted({*self.records.get(name, ()), *records})


def query(servers: List[str], names: List[str], seconds: float, port: int = 53) -> Json:
    """Return the records that each of ``servers`` has for ``names``."""
    threads = {server: Queries((server, port), names, seconds) for server in servers}
    run_all(list(threads.values()), seconds)
    return {"records": {server: dict(thread.records) for server, thread in threads.items()}}
