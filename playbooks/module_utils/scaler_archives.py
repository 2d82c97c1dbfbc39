"""Read binaries from the archive that the controller sends, and from the files that were sent ahead."""

import contextlib
import os
import tarfile
import zlib
from typing import Dict, Iterator, NamedTuple, Optional

from scaler.host import zstd
from scaler.host.digests import BLOCK

PACKED_BLOCK = 1 << 16


class Member(NamedTuple):
    """The position of a binary in a file; ``compression`` is zst, gz or empty."""

    path: str
    offset: int
    size: int
    compression: str


def members_of(archive: Optional[str], directory: Optional[str]) -> Dict[str, Member]:
    """Return the binaries that this host can unpack, by digest; an archive that is cut off has none."""
    found = []
    if directory and os.path.isdir(directory):
        found += [(each.name, each.path, 0, each.stat().st_size) for each in os.scandir(directory)]
    if archive and os.path.exists(archive):
        with contextlib.suppress(tarfile.TarError), tarfile.open(archive, mode="r:") as members:
            found += [(each.name, archive, each.offset_data, each.size) for each in members]
    return {
        name.partition(".")[0]: Member(path, offset, size, name.partition(".")[2])
        for name, path, offset, size in found
        if not name.endswith(".zst") or zstd.library()
    }


def unpack(member: Member) -> Iterator[bytes]:
    """Yield the decompressed blocks of ``member``, up to the first damaged block."""
    with open(member.path, "rb") as source, contextlib.suppress(zlib.error):
        source.seek(member.offset)
        if not member.compression:
            yield from iter(lambda: source.read(BLOCK), b"")
            return
        if member.compression == "zst":
            yield from zstd.decompress(source, member.size)
            return
        inflater = zlib.decompressobj(16 + zlib.MAX_WBITS)
        for at in range(0, member.size, PACKED_BLOCK):
            yield inflater.decompress(source.read(min(PACKED_BLOCK, member.size - at)))
        yield inflater.flush()
