"""Read from a program's file which version of glibc it needs."""

from __future__ import annotations

import re
import struct
from typing import TYPE_CHECKING

from scaler.model import versions

if TYPE_CHECKING:
    from pathlib import Path

# 64 bits and little-endian, as on amd64 and arm64.
_MAGIC = b"\x7fELF\x02\x01"
# Offset, entry size and length of the table of sections; type, offset, size and linked section of an entry.
_HEADER, _SECTION = struct.Struct("<40xQ10xHH"), struct.Struct("<4xI16xQQI")
_VERSIONS_NEEDED = 0x6FFFFFFE


def glibc_needed(path: Path) -> str:
    """Return the oldest glibc with which the program starts; empty for a static program, or any other file."""
    try:
        with path.open("rb") as file:
            header = file.read(_HEADER.size)
            if not header.startswith(_MAGIC):
                return ""
            offset, size, count = _HEADER.unpack(header)
            file.seek(offset)
            sections = [_SECTION.unpack_from(file.read(size)) for _ in range(count)]
            names = b""
            for _, start, length, _ in (sections[link] for kind, *_, link in sections if kind == _VERSIONS_NEEDED):
                file.seek(start)
                names += file.read(min(length, 1 << 24))
    except (OSError, struct.error, IndexError, ValueError):
        return ""
    return max(
        (name.decode() for name in re.findall(rb"\0GLIBC_([\d.]+)(?=\0)", names)), key=versions.parts, default=""
    )
