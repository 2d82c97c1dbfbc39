"""Complete the record of written files on a host of b388adc or 6564a39, which recorded no digests.

These releases wrote the receipt with each change, so a file that is not newer than its receipt is still scaler's. The
result is only returned: the first change of the host stores it, with one atomic write.
"""

import os
from functools import lru_cache
from typing import Dict

from scaler.host.common import Json, digest

# Files are renamed into place after their receipt was written, at most this much later.
_RENAME_SECONDS = 10.0


def complete(entries: Dict[str, Json], receipt_times: Dict[str, float]) -> Dict[str, Json]:
    """Return ``entries`` with one for each existing file of ``receipt_times``; an edited file has an empty digest."""
    completed = dict(entries)
    for path, receipt_time in receipt_times.items():
        if path not in entries and os.path.isfile(path):
            completed[path] = {"sha256": _digest_if_untouched(path, receipt_time)}
    return completed


def _digest_if_untouched(path: str, receipt_time: float) -> str:
    status = os.stat(path)
    # The change time also shows an older file that was moved there.
    if status.st_mtime > receipt_time or status.st_ctime > receipt_time + _RENAME_SECONDS:
        return ""
    return _digest_of_version(path, status.st_ino, status.st_ctime_ns)


@lru_cache(maxsize=None)
def _digest_of_version(path: str, _inode: int, _changed_ns: int) -> str:
    """Read each binary once, however often a plan loads the record."""
    return digest(path)
