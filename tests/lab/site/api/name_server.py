"""A name server that knows one address for some names, and no other name.

Usage: name_server.py ADDRESS PATTERN...
"""

from __future__ import annotations

import socket
import struct
import sys
from fnmatch import fnmatch

HEADER_BYTES = 12
TYPE_A = b"\0\1"
FOUND, NOT_FOUND = 0x8580, 0x8583


def answer(query: bytes, address: str, patterns: list[str]) -> bytes:
    labels, end = [], HEADER_BYTES
    while length := query[end]:
        labels.append(query[end + 1 : end + 1 + length].decode("latin-1").lower())
        end += length + 1
    known = any(fnmatch(".".join(labels), pattern) for pattern in patterns)
    record = b""
    if known and query[end + 1 : end + 3] == TYPE_A:
        record = bytes.fromhex("c00c 0001 0001 00000001 0004") + socket.inet_aton(address)
    header = struct.pack("!5H", FOUND if known else NOT_FOUND, 1, bool(record), 0, 0)
    return query[:2] + header + query[HEADER_BYTES : end + 5] + record


def main(address: str, *patterns: str) -> None:
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind((address, 53))
    while True:
        query, client = server.recvfrom(4096)
        server.sendto(answer(query, address, list(patterns)), client)


if __name__ == "__main__":
    main(*sys.argv[1:])
