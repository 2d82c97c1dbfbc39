"""Read from a program's file its architecture, and which version of glibc it needs."""

import re
import struct
from typing import Dict, List

# 64 bits and little-endian, as on amd64 and arm64.
_MAGIC = b"\x7fELF\x02\x01"
# Offset, entry size and length of the table of sections; type, offset, size and linked section of an entry.
_HEADER, _SECTION = struct.Struct("<40xQ10xHH"), struct.Struct("<4xI16xQQI")
_VERSIONS_NEEDED = 0x6FFFFFFE
# Architectures by the field e_machine of the header.
_MACHINES = {b"\x3e\x00": "amd64", b"\xb7\x00": "arm64"}


def read(paths: List[str]) -> Dict[str, Dict[str, Dict[str, str]]]:
    """Return what each program needs of a host."""
    return {"programs": {path: {"arch": architecture(path), "glibc": glibc_needed(path)} for path in paths}}


def architecture(path: str) -> str:
    """Return amd64 or arm64; empty for any other file."""
    try:
        with open(path, "rb") as file:
            header = file.read(20)
    except OSError:
        return ""
    return _MACHINES.get(header[18:], "") if header.startswith(b"\x7fELF") else ""


def glibc_needed(path: str) -> str:
    """Return the oldest glibc with which the program starts; empty for a static program, or any other file."""
    try:
        with open(path, "rb") as file:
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
    found = [name.decode() for name in re.findall(rb"\0GLIBC_(\d+(?:\.\d+)*)(?=\0)", names)]
    return max(found, key=lambda version: [int(part) for part in version.split(".")], default="")
