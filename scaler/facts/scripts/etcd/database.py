"""Read etcd's database, or a snapshot of it, without etcd: a member without quorum may answer no request.

The file has bbolt's format: two meta pages, then a B+tree of buckets. This also runs on the controller.
"""

import contextlib
import json
import mmap
import re
import struct
from typing import Any, Dict, Iterator, Optional, Set, Tuple

from scaler.facts.scripts.common import CERTIFICATE, Json
from scaler.facts.scripts.etcd.log import fields

_MAGIC = 0xED0CDAED
_BRANCH, _LEAF = 1, 2
# The size of a page's header, of each element after it, and of a bucket's header.
_HEADER = 16
_COMPACTED = b"finishedCompactRev"
_MAX_KEY_BYTES = 400
_OBJECT = re.compile(
    rb"/(namespaces|minions)/[^/]+$|/configmaps/kube-system/(extension-apiserver-authentication|kube-root-ca\.crt)$"
)
_LEASE = re.compile(rb"/leases/kube-(system|node-lease)/")


class DatabaseFile:
    """The buckets of a file. A damaged file raises ValueError, IndexError or struct.error."""

    def __init__(self, content: mmap.mmap) -> None:
        self.content = content
        self._page_size = struct.unpack_from("<I", content, _HEADER + 8)[0]
        metas = [content[at + _HEADER : at + _HEADER + 64] for at in (0, self._page_size)]
        valid = [struct.unpack("<4I6Q", meta) for meta in metas if _is_valid(meta)]
        if not valid:
            raise ValueError("it is no database of etcd")
        root, _, _, pages, _, _ = max(valid, key=lambda meta: meta[8])[4:]
        if pages * self._page_size > len(content):
            raise ValueError("it is shorter than its header says")
        self._buckets = {name: at for name, at, _ in self._elements(root * self._page_size, set())}

    def items(self, bucket: bytes) -> Iterator[Tuple[bytes, int, int]]:
        """Yield each key of ``bucket`` in order, with the offset and the size of its value."""
        if bucket in self._buckets:
            at = self._buckets[bucket]
            root = struct.unpack_from("<Q", self.content, at)[0]
            # A small bucket has its page after its header.
            yield from self._elements(root * self._page_size if root else at + _HEADER, set())

    def compaction(self) -> Optional[int]:
        """Return the offset of the revision of the last compaction; None if there has been none."""
        return next((at for key, at, _ in self.items(b"meta") if key == _COMPACTED), None)

    def _elements(self, page: int, visited: Set[int]) -> Iterator[Tuple[bytes, int, int]]:
        flags, count = struct.unpack_from("<HH", self.content, page + 8)
        if flags not in (_BRANCH, _LEAF) or page in visited:
            raise ValueError("the page at byte %d is damaged" % page)
        visited.add(page)
        for at in range(page + _HEADER, page + _HEADER * (count + 1), _HEADER):
            if flags == _BRANCH:
                yield from self._elements(struct.unpack_from("<Q", self.content, at + 8)[0] * self._page_size, visited)
            else:
                start, key_size, size = struct.unpack_from("<III", self.content, at + 4)
                yield self.content[at + start : at + start + key_size], at + start + key_size, size


def _is_valid(meta: bytes) -> bool:
    """Return whether a meta page has the magic number and its FNV-1a checksum."""
    checksum = 0xCBF29CE484222325
    for byte in meta[:56]:
        checksum = (checksum ^ byte) * 0x100000001B3 % (1 << 64)
    return meta[:4] == struct.pack("<I", _MAGIC) and meta[56:] == struct.pack("<Q", checksum)


@contextlib.contextmanager
def _opened(path: str, *, write: bool = False) -> Iterator[DatabaseFile]:
    with open(path, "r+b" if write else "rb") as file:
        try:
            with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_WRITE if write else mmap.ACCESS_READ) as content:
                yield DatabaseFile(content)
        except (struct.error, LookupError, OverflowError, RecursionError, TypeError):
            raise ValueError("its content is damaged") from None


def summarize(path: str) -> Json:
    """Return revision and members of a database, and what identifies its cluster; raises ValueError or OSError."""
    with _opened(path) as database:
        content, compacted = database.content, database.compaction()
        revision, lease = 0, b""
        objects: Dict[bytes, bytes] = {}
        for stored_as, at, size in database.items(b"key"):
            revision = struct.unpack_from(">q", stored_as)[0]
            # A value begins with the tag and the length of its key.
            head = content[at : at + min(size, _MAX_KEY_BYTES)]
            key = head[2 : 2 + head[1]] if head[:1] == b"\n" else b""
            deleted = stored_as[17:] == b"t"
            if _OBJECT.search(key):
                objects[key] = b"" if deleted else fields(content[at : at + size]).get(5, b"")
            elif _LEASE.search(key) and not deleted:
                lease = content[at : at + size]
        members = [json.loads(content[at : at + size].decode()) for _, at, size in database.items(b"members")]
        live = {key.decode("latin-1"): value for key, value in objects.items() if value}
        system = next((value for key, value in live.items() if key.endswith("/namespaces/kube-system")), b"")
        return {
            "revision": max(revision, struct.unpack_from(">q", content, compacted)[0] if compacted else 0),
            "members": [
                {"ID": m["id"], "name": m.get("name", ""), "peerURLs": m["peerURLs"], "isLearner": "isLearner" in m}
                for m in members
            ],
            "uid": (_field(system, 1, 5) or b"unknown").decode("latin-1") if system else "",
            "cas": sorted(set(CERTIFICATE.findall(b"".join(live.values()).decode("latin-1")))),
            "written": _field(fields(lease).get(5, b""), 2, 4, 1),
            "namespaces": sorted(key.rpartition("/")[2] for key in live if "/namespaces/" in key),
            "node_uids": {key.rpartition("/")[2]: _uid(live[key]) for key in live if "/minions/" in key},
        }


def _uid(stored: bytes) -> str:
    return str((b"" + (_field(stored, 1, 5) or b"")).decode("latin-1"))


def _field(stored: bytes, *numbers: int) -> Any:
    """Return a nested field of an object that the API server has stored as protobuf; None if it is encrypted."""
    with contextlib.suppress(KeyError, TypeError, ValueError):
        value = fields(stored[4:])[2] if stored.startswith(b"k8s\0") else b""
        for number in numbers:
            value = fields(value)[number]
        return value
    return None


def raise_revision(path: str, revision: int) -> None:
    """Mark a database as compacted at ``revision``; etcd continues from there. For versions without --bump-revision."""
    with _opened(path, write=True) as database:
        at = database.compaction()
        if at is None:
            raise ValueError("%s was never compacted" % path)
        struct.pack_into(">q", database.content, at, revision)
        database.content.flush()
