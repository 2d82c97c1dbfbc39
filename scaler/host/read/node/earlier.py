"""Read what decides whether an earlier installation may be moved aside: its processes, its age, and its removal."""

import contextlib
import json
import os
from typing import Iterator, List

from scaler.host.common import COMPONENTS, RECORDS, Json, processes, read_text
from scaler.host.disk import NO_DATA

REMOVAL = RECORDS + "/removed"


def running() -> List[str]:
    """Return the components of Kubernetes that run on the host or in its containers, and "pods" if any pod does."""
    found = set()
    for process in processes():
        if process.name in COMPONENTS:
            found.add(process.name)
        elif process.in_pod():
            found.add("pods")
    return sorted(found)


def _files(top: str) -> Iterator[str]:
    if not os.path.isdir(top):
        yield top
    for directory, directories, names in os.walk(top):
        directories[:] = [name for name in directories if name not in NO_DATA]
        yield from (os.path.join(directory, name) for name in names if name not in NO_DATA)


def read(paths: List[str]) -> Json:
    """Return what is ``running``, when a file in ``paths`` was last written, and the record of scaler's ``removal``."""
    written_at = 0.0
    for top in paths:
        for path in _files(top):
            with contextlib.suppress(FileNotFoundError):
                written_at = max(written_at, os.lstat(path).st_mtime)
    return {"running": running(), "written_at": written_at, "removal": json.loads(read_text(REMOVAL) or "null")}
