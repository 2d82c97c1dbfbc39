"""The SHA-256 of files. Binaries have hundreds of megabytes, so a large file is read again only after a change.

This also runs on the controller.
"""

import contextlib
import hashlib
import json
import os
import time
from pathlib import Path
from typing import Any, Dict, Optional

from scaler.host.change import files

BLOCK = 1 << 20
# On a host; it does not survive a reboot.
KNOWN = Path("/run/scaler-digests.json")
# Two changes within one tick of the kernel's clock leave the same times.
_SETTLED_SECONDS = 2.0


def digest_of(path: Path, known: Path = KNOWN) -> Optional[str]:
    """Return the SHA-256 of ``path``, None if it does not exist; ``known`` has those of large files."""
    try:
        with path.open("rb") as file:
            found = os.fstat(file.fileno())
            state = [found.st_dev, found.st_ino, found.st_size, found.st_mtime_ns, found.st_ctime_ns]
            digests = _read(known) if found.st_size >= BLOCK else {}
            if digests.get(str(path), {}).get("state") == state:
                return str(digests[str(path)]["sha256"])
            digest = hashlib.sha256()
            for block in iter(lambda: file.read(BLOCK), b""):
                digest.update(block)
    except FileNotFoundError:
        return None
    if found.st_size >= BLOCK and time.time() - found.st_ctime > _SETTLED_SECONDS:
        _write(known, {**digests, str(path): {"sha256": digest.hexdigest(), "state": state}})
    return digest.hexdigest()


def _read(known: Path) -> Dict[str, Dict[str, Any]]:
    try:
        return dict(json.loads(known.read_text(encoding="utf-8")))
    except (OSError, ValueError):
        return {}


def _write(known: Path, digests: Dict[str, Dict[str, Any]]) -> None:
    """Write the digests; if that fails, the files are read again."""
    with contextlib.suppress(OSError):
        files.write(str(known), json.dumps(digests).encode())
