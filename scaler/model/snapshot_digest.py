"""Compute both digests of a snapshot of etcd in one pass: that of the whole file, and the one at its end."""

from __future__ import annotations

import hashlib

_DIGEST_BYTES = 32


class SnapshotDigest:
    """The SHA-256 of a file that is read in blocks. etcd ends a snapshot with the SHA-256 of all bytes before it."""

    def __init__(self) -> None:
        self._before_end = hashlib.sha256()
        self._end = b""

    def update(self, block: bytes) -> None:
        """Add the next block."""
        data = memoryview(self._end + block)
        self._before_end.update(data[:-_DIGEST_BYTES])
        self._end = bytes(data[-_DIGEST_BYTES:])

    def hexdigest(self) -> str:
        """Return the SHA-256 of all blocks."""
        whole = self._before_end.copy()
        whole.update(self._end)
        return whole.hexdigest()

    def matches_end(self) -> bool:
        """Return whether the blocks end with the digest of their data."""
        return self._before_end.digest() == self._end
