"""Read a host's name and a checksum of each file, so that two hosts can be compared.

The checksum covers a file's size and its first 64 KiB. A file that is not world-readable is only reported as private.
"""

import os
import socket
import stat
import zlib
from typing import Iterator, List

from scaler.host.common import (
    Json,
    read_bytes,
)

CHECKSUM_BYTES = 1 << 16


def paths(top: str) -> Iterator[str]:
    yield top
    for place, _, names in os.walk(top):
        for name in names:
            yield os.path.join(place, name)


def checksum(path: str, status: os.stat_result) -> str:
    if stat.S_ISLNK(status.st_mode):
        return os.readlink(path)
    if not status.st_mode & stat.S_IROTH:
        return "private"
    return "%d %x" % (status.st_size, zlib.crc32(read_bytes(path, CHECKSUM_BYTES)))


def read(places: List[str]) -> Json:
    entries = []
    for path in {path for top in places for path in paths(top)}:
        try:
            status = os.lstat(path)
            if stat.S_ISREG(status.st_mode) or stat.S_ISLNK(status.st_mode):
                entries.append((-status.st_mtime, path, checksum(path, status)))
        except OSError:
            continue
    # The most recently modified file comes first. Characters outside ASCII are escaped, as a name may not be UTF-8.
    files = {ascii(path)[1:-1]: ascii(value) for _, path, value in sorted(entries)}
    return {"hostname": socket.gethostname(), "files": files}
