"""Write small databases, snapshots and logs in etcd's formats; a contract test starts a real etcd on them."""

from __future__ import annotations

import hashlib
import json
import struct
from functools import reduce
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence
    from pathlib import Path

PAGE = 4096
METADATA, ENTRY, STATE, CRC, SNAPSHOT = 1, 2, 3, 4, 5
# The keys in the order of their writes, up to the database's revision; None deletes a key.
Writes = list[tuple[str, bytes | None]]


def _varint(number: int) -> bytes:
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + _varint(number >> 7)


def message(*values: int | bytes | None) -> bytes:
    """Return a protobuf message with ``values`` as its fields 1, 2 and so on."""
    return b"".join(
        bytes([n << 3]) + _varint(value)
        if isinstance(value, int)
        else bytes([n << 3 | 2]) + _varint(len(value)) + value
        for n, value in enumerate(values, 1)
        if value is not None
    )


def _object(uid: str) -> bytes:
    return b"k8s\0" + message(None, message(message(None, None, None, None, uid.encode())))


def cluster_keys(
    uid: str, ca: str = "", namespaces: Iterable[str] = (), nodes: Mapping[str, str] | None = None
) -> Writes:
    """Return the keys that identify a Kubernetes cluster, as its API server stores them; ``nodes`` has UIDs by name."""
    return [
        *((f"/registry/namespaces/{name}", _object(uid)) for name in sorted({"kube-system", *namespaces})),
        *((f"/registry/minions/{name}", _object(node_uid)) for name, node_uid in (nodes or {}).items()),
        ("/registry/configmaps/kube-system/kube-root-ca.crt", b"k8s\0" + ca.encode()),
    ]


def _leaf(number: int, items: Sequence[tuple[bytes, bytes]], flags: int = 0) -> bytes:
    elements, data = b"", b""
    for at, (key, value) in enumerate(items):
        elements += struct.pack("<4I", flags, 16 * (len(items) - at) + len(data), len(key), len(value))
        data += key + value
    return struct.pack("<QHHI", number, 2, len(items), (15 + len(elements + data)) // PAGE) + elements + data


def _meta(number: int, root: int, pages: int) -> bytes:
    meta = struct.pack("<4I5Q", 0xED0CDAED, 2, PAGE, 0, root, 0, (1 << 64) - 1, pages, number)
    checksum = reduce(lambda value, byte: (value ^ byte) * 0x100000001B3 % (1 << 64), meta, 0xCBF29CE484222325)
    return struct.pack("<QHHI", number, 4, 0, 0) + meta + struct.pack("<Q", checksum)


def database(
    writes: Writes, revision: int, members: Mapping[int, tuple[str, str]] | None = None, corrupt: Iterable[int] = ()
) -> bytes:
    """Return a database that is compacted up to its first write; ``members`` are name and peer URL by ID.

    The members with the IDs ``corrupt`` have that alarm.
    """
    first = revision - len(writes) + 1
    keys = [
        (struct.pack(">qcq", n, b"_", 0) + b"t" * (value is None), message(key.encode(), n, n, 1, value))
        for n, (key, value) in enumerate(writes, first)
    ]
    listed = sorted(
        (b"%x" % number, json.dumps({"id": number, "peerURLs": [url], "name": name}).encode())
        for number, (name, url) in (members or {}).items()
    )
    small = {b"members": listed, b"meta": [(b"finishedCompactRev", struct.pack(">qcq", first - 1, b"_", 0))]}
    small[b"alarm"] = [(message(member_id, 2), b"") for member_id in sorted(corrupt)]
    buckets = [(b"key", struct.pack("<QQ", 3, 0)), *((name, bytes(16) + _leaf(0, x)) for name, x in small.items())]
    pages = [_leaf(2, sorted(buckets), flags=1), _leaf(3, keys)]
    count = 3 + -(-len(pages[1]) // PAGE)
    return b"".join(page + bytes(-len(page) % PAGE) for page in (_meta(0, 2, count), _meta(1, 2, count), *pages))


def snapshot(content: bytes) -> bytes:
    return content + hashlib.sha256(content).digest()


def _crc(data: bytes, before: int) -> int:
    crc = before ^ 0xFFFFFFFF
    for byte in data:
        crc = reduce(lambda value, _: value >> 1 ^ 0x82F63B78 * (value & 1), range(8), crc ^ byte)
    return crc ^ 0xFFFFFFFF


def log(cluster_id: int, member_id: int, entries: Sequence[tuple[int, int]], committed: int = 0) -> list[bytes]:
    """Return the frames of a log whose ``entries`` are term and index; the raft state follows the first one."""
    records = [(CRC, b""), (METADATA, message(member_id, cluster_id)), (SNAPSHOT, message(0, 0))]
    records += [(ENTRY, message(0, term, index)) for term, index in entries]
    records.insert(4, (STATE, message(entries[0][0], member_id, committed)))
    frames, crc = [], 0
    for kind, data in records:
        record = message(kind, crc := _crc(data, crc), data or None)
        padding = -len(record) % 8
        frames.append(struct.pack("<Q", len(record) | (padding and (0x80 | padding) << 56)) + record + bytes(padding))
    return frames


def write_log(directory: Path, content: bytes) -> Path:
    directory.mkdir(parents=True, exist_ok=True)
    (path := directory / f"{0:016x}-{0:016x}.wal").write_bytes(content)
    return path


def write_member(data: Path, content: bytes, frames: Iterable[bytes]) -> None:
    """Write a database and a log into the data directory ``data``."""
    write_log(data / "member" / "wal", b"".join(frames))
    (data / "member" / "snap").mkdir(exist_ok=True)
    (data / "member" / "snap" / "db").write_bytes(content)
