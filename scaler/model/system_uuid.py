"""Compare the system UUID that a BMC reports with that of an operating system."""

from __future__ import annotations

from uuid import UUID

# Defaults of firmware that many machines share.
_PLACEHOLDERS = {
    UUID("03000200-0400-0500-0006-000700080009").bytes,
    UUID("12345678-1234-5678-90ab-cddeefaabbcc").bytes,
    UUID("4c4c4544-0000-2010-8020-80c04f202020").bytes,
}


def encodings(text: str) -> set[bytes]:
    """Return a UUID in the byte orders of RFC 4122, SMBIOS and IPMI; empty if ``text`` identifies no machine."""
    try:
        uuid = UUID(text.strip())
    except ValueError:
        return set()
    found = {uuid.bytes, uuid.bytes_le, uuid.bytes[::-1], uuid.bytes_le[::-1]}
    return set() if len(set(uuid.bytes)) == 1 or found & _PLACEHOLDERS else found


def differ(one: str, other: str) -> bool:
    """Return whether both UUIDs identify a machine, and not the same machine."""
    first, second = encodings(one), encodings(other)
    return bool(first and second) and first.isdisjoint(second)
