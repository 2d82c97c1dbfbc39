"""Read the separate files in which 801aff39 records a renewal or a move of the endpoint, and bf66c183 a detour.

The result is only returned. The next change stores it as a record of previous files, and then deletes the old file.
"""

import os
from typing import List

from scaler.host.common import Json
from scaler.host.read.records import load

_NAMES = ("renewal", "endpoint", "detour")


def read(name: str, records: str) -> Json:
    """Return the file ``name`` in the directory ``records`` as a record of previous files; empty if it is missing."""
    old = load(os.path.join(records, name)) if name in _NAMES else {}
    if not old:
        return {}
    record = {
        "version": 1,
        "files": {os.path.realpath(path): {"digests": digests} for path, digests in old["own"].items()},
        "edits": old.get("changes", []),
        "units": old.get("pending", []),
    }
    if name == "detour":
        record.update(server=old["server"], originals=old["originals"], services=old["units"])
    return record


def paths(records: str, name: str = "") -> List[str]:
    """Return the path of the old file of the record ``name``, if it has one, or the paths of all old files."""
    return [os.path.join(records, each) for each in _NAMES if name in ("", each)]
