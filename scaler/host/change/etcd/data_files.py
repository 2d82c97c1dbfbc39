"""Change a copy of an etcd member's database or write-ahead log, without etcd."""

import os
import struct

from scaler.host.read.etcd.database import AUTHENTICATES, COMPACTED, opened
from scaler.host.read.etcd.log import PADDED, STATE, Log, crc32c


def raise_revision(path: str, revision: int) -> None:
    """Mark a database as compacted at ``revision``; etcd continues from there. For versions without --bump-revision."""
    _overwrite(path, *COMPACTED, struct.pack(">q", revision))


def set_authentication(path: str, *, enabled: bool) -> None:
    """Switch the authentication of a copy that has had it; its users and roles stay."""
    _overwrite(path, *AUTHENTICATES, bytes([enabled]))


def _overwrite(path: str, bucket: bytes, key: bytes, start: bytes) -> None:
    """Replace the first bytes of a value."""
    with opened(path) as database, open(path, "r+b") as file:
        os.pwrite(file.fileno(), start, database.offset_of(bucket, key, len(start)))
        os.fsync(file.fileno())


def _encoded(number: int) -> bytes:
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + _encoded(number >> 7)


def commit_all(log: Log) -> None:
    """Record that all entries of ``log`` are committed, as its member would after winning an election.

    A follower learns only later that the leader has acknowledged a write, and --force-new-cluster discards the entries
    that are not known to be committed.
    """
    state = {1: max(log.state.get(1, 0), log.term), 2: log.state.get(2, 0), 3: log.last_index}
    data = b"".join(bytes([field << 3]) + _encoded(value) for field, value in state.items())
    record = b"\x08%c\x10%s\x1a%s%s" % (STATE, _encoded(crc32c(data, log.last.crc)), _encoded(len(data)), data)
    padding = -len(record) % 8
    with open(log.path, "r+b") as file:
        file.seek(log.last.end)
        file.write(struct.pack("<Q", len(record) | (PADDED | padding << 56 if padding else 0)))
        file.write(record + bytes(padding))
        file.truncate()
