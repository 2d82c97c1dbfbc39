"""Read binaries from the archives that the controller sends."""

import contextlib
import tarfile
import zlib
from typing import Dict, Iterator, List, NamedTuple

import scaler_zstd

PACKED_BLOCK = 1 << 16


class Member(NamedTuple):
    """The position of a compressed file in an archive."""

    archive: str
    offset: int
    size: int
    zstd: bool


def members_of(archives: List[str]) -> Dict[str, Member]:
    """Return the files in ``archives`` that this host can unpack, by digest; an archive that is cut off has none."""
    found = []
    for path in reversed(archives):
        with contextlib.suppress(tarfile.TarError), tarfile.open(path, mode="r:") as archive:
            found += [(path, each) for each in archive]
    return {
        each.name.partition(".")[0]: Member(path, each.offset_data, each.size, each.name.endswith(".zst"))
        for path, each in found
        if not each.name.endswith(".zst") or scaler_zstd.library()
    }


def unpack(member: Member) -> Iterator[bytes]:
    """Yield the decompressed blocks of ``member``, up to the first damaged block."""
    with open(member.archive, "rb") as source, contextlib.suppress(zlib.error):
        source.seek(member.offset)
        if member.zstd:
            yield from scaler_zstd.decompress(source, member.size)
            return
        inflater = zlib.decompressobj(16 + zlib.MAX_WBITS)
        for at in range(0, member.size, PACKED_BLOCK):
            yield inflater.decompress(source.read(min(PACKED_BLOCK, member.size - at)))
        yield inflater.flush()
