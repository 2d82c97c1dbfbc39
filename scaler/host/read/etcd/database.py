"""Read a snapshot, or the database of a member that does not write to it, without etcd.

The file has bbolt's format: two meta pages, then a B+tree of buckets. This also runs on the controller.
"""

import contextlib
import json
import os
import struct
from typing import Iterator, Set, Tuple

from scaler.host.common import Json
from scaler.host.read.etcd.log import fields
from scaler.host.read.etcd.objects import NAMESPACES, StoredObjects

_MAGIC = 0xED0CDAED
_BRANCH, _LEAF = 1, 2
# The size of a page's header, of each element after it, and of a bucket's header.
_HEADER = 16
_LARGEST_VALUE = 64 << 20
# A write begins with its key. This has room for that of kube-system, behind the API server's --etcd-prefix.
_KEY_BYTES = 1024
_KUBE_SYSTEM = (NAMESPACES + "kube-system").encode()
# Buckets and their keys.
COMPACTED = b"meta", b"finishedCompactRev"
_STORAGE_VERSION = b"meta", b"storageVersion"
AUTHENTICATES = b"auth", b"authEnabled"


class ChangedError(ValueError):
    """etcd wrote to the file while it was read: it reuses pages, so the result cannot be trusted."""


class DatabaseFile:
    """The buckets of a file. A damaged file raises ValueError, IndexError or struct.error."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self._page_size = struct.unpack("<I", self.read(_HEADER + 8, 4))[0]
        self._root, pages, self._transaction = self._newest_meta()
        self.size = pages * self._page_size
        if self.size > os.fstat(descriptor).st_size:
            raise ValueError("it is shorter than its header says")

    def read(self, at: int, size: int) -> bytes:
        if size > _LARGEST_VALUE:
            raise ValueError("the value at byte %d is damaged" % at)
        return os.pread(self._descriptor, size, at)

    def has_changed(self) -> bool:
        return self._newest_meta()[2] != self._transaction

    def items(self, bucket: bytes) -> Iterator[Tuple[bytes, int, int]]:
        """Yield each key of ``bucket`` in order, with the offset and the size of its value."""
        for name, at, _ in self._elements(self._root * self._page_size, set()):
            if name == bucket:
                root = struct.unpack("<Q", self.read(at, 8))[0]
                # A small bucket has its page after its header.
                yield from self._elements(root * self._page_size if root else at + _HEADER, set())

    def get(self, bucket: bytes, key: bytes) -> bytes:
        """Return a value; empty if there is none."""
        for name, at, size in self.items(bucket):
            if name == key:
                return self.read(at, size)
        return b""

    def offset_of(self, bucket: bytes, key: bytes, least_size: int) -> int:
        """Return where a value of at least ``least_size`` bytes begins."""
        for name, at, size in self.items(bucket):
            if name == key and size >= least_size:
                return at
        raise ValueError("the database has no %s" % key.decode())

    def _newest_meta(self) -> Tuple[int, int, int]:
        """Return the root page, the number of pages, and the ID of the last transaction."""
        metas = [self.read(at + _HEADER, 64) for at in (0, self._page_size)]
        valid = [struct.unpack("<4I6Q", meta) for meta in metas if _is_valid(meta)]
        if not valid:
            raise ValueError("it is no database of etcd")
        root, _, _, pages, transaction, _ = max(valid, key=lambda meta: meta[8])[4:]
        return root, pages, transaction

    def _elements(self, page: int, visited: Set[int]) -> Iterator[Tuple[bytes, int, int]]:
        flags, count = struct.unpack("<HH", self.read(page + 8, 4))
        if flags not in (_BRANCH, _LEAF) or page in visited:
            raise ValueError("the page at byte %d is damaged" % page)
        table = self.read(page, _HEADER * (count + 1))
        for at in range(_HEADER, _HEADER * (count + 1), _HEADER):
            if flags == _BRANCH:
                # Only branches can form a cycle, and leaves are too many to remember.
                visited.add(page)
                child = struct.unpack_from("<Q", table, at + 8)[0]
                yield from self._elements(child * self._page_size, visited)
            else:
                distance, key_size, size = struct.unpack_from("<III", table, at + 4)
                start = page + at + distance
                yield self.read(start, key_size), start + key_size, size


def _is_valid(meta: bytes) -> bool:
    """Return whether a meta page has the magic number and its FNV-1a checksum."""
    checksum = 0xCBF29CE484222325
    for byte in meta[:56]:
        checksum = (checksum ^ byte) * 0x100000001B3 % (1 << 64)
    return meta[:4] == struct.pack("<I", _MAGIC) and meta[56:] == struct.pack("<Q", checksum)


@contextlib.contextmanager
def opened(path: str) -> Iterator[DatabaseFile]:
    with open(path, "rb") as file:
        try:
            database = DatabaseFile(file.fileno())
            try:
                yield database
            finally:
                if database.has_changed():
                    raise ChangedError("etcd is writing to it")
        except (struct.error, AttributeError, LookupError, OverflowError, RecursionError, TypeError):
            raise ValueError("its content is damaged") from None


def _revision(stored: bytes) -> int:
    return int.from_bytes(stored[:8], "big")


def _apply(objects: StoredObjects, stored_as: bytes, write: bytes) -> None:
    pair = fields(write)
    key = pair.get(1, b"").decode("latin-1")
    if stored_as[17:] == b"t":
        objects.delete(key)
    else:
        objects.put(key, pair.get(5, b""))


def read_uid(path: str) -> str:
    """Return only the ``uid`` of ``summarize``, which takes a fraction of its time."""
    with opened(path) as database:
        objects = StoredObjects()
        for stored_as, at, size in database.items(b"key"):
            if _KUBE_SYSTEM in database.read(at, min(size, _KEY_BYTES)):
                _apply(objects, stored_as, database.read(at, size))
        return str(objects.summary()["uid"])


def summarize(path: str) -> Json:
    """Return revision and members of a database, and what identifies its cluster; raises ValueError or OSError."""
    with opened(path) as database:
        objects = StoredObjects()
        stored_as = b""
        for stored_as, at, size in database.items(b"key"):
            _apply(objects, stored_as, database.read(at, size))
        members = [json.loads(database.read(at, size).decode()) for _, at, size in database.items(b"members")]
        alarms = [fields(key) for key, _, _ in database.items(b"alarm")]
        return dict(
            objects.summary(),
            revision=max(_revision(stored_as), _revision(database.get(*COMPACTED))),
            members=[_as_etcdctl_lists(member) for member in members],
            alarms=[{"memberID": alarm.get(1, 0), "alarm": alarm.get(2, 0)} for alarm in alarms],
            encryptions=objects.encryptions(),
            size_bytes=database.size,
            storage_version=database.get(*_STORAGE_VERSION).decode(),
        )


def _as_etcdctl_lists(member: Json) -> Json:
    return {
        "ID": member["id"],
        "name": member.get("name", ""),
        "peerURLs": member["peerURLs"],
        "isLearner": "isLearner" in member,
    }


def last_key_revision(path: str) -> int:
    """Return the revision from which --bump-revision counts; a compaction may have removed later deletions."""
    with opened(path) as database:
        return max((_revision(key) for key, _, _ in database.items(b"key")), default=0)


def authenticates(path: str) -> bool:
    with opened(path) as database:
        return database.get(*AUTHENTICATES) == b"\1"
