"""Write large files that get a name only when they are complete, so that a killed process leaves nothing behind."""

from __future__ import annotations

import os
import secrets
import shutil
import tempfile
from typing import IO, TYPE_CHECKING

from scaler.gateways.local.files import BLOCK
from scaler.host import disk

if TYPE_CHECKING:
    from pathlib import Path


def create(directory: Path) -> IO[bytes]:
    """Open a file without a name on the file system of ``directory``."""
    try:
        return os.fdopen(os.open(directory, os.O_TMPFILE | os.O_RDWR, 0o600), "w+b")
    except OSError:
        # NFS and FAT, for example, lack O_TMPFILE. Such a file is copied to get its name.
        return tempfile.TemporaryFile(dir=directory)


def flush(file: IO[bytes]) -> None:
    """Write ``file`` to its disk."""
    file.flush()
    os.fsync(file.fileno())


def publish(file: IO[bytes], path: Path, mode: int) -> None:
    """Close ``file``, and let it become or replace ``path`` atomically."""
    temporary = path.with_name(f".new.{secrets.token_hex(8)}")
    flush(file)
    try:
        try:
            os.fchmod(file.fileno(), mode)
            # Python follows the link only if it gets a src_dir_fd, which an absolute path does not use.
            os.link(f"/proc/self/fd/{file.fileno()}", temporary, src_dir_fd=file.fileno())
        except OSError:
            file.seek(0)
            with os.fdopen(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as copy:
                shutil.copyfileobj(file, copy, BLOCK)
                flush(copy)
        # A program cannot run while it is open for writing.
        file.close()
        temporary.replace(path)
    finally:
        temporary.unlink(missing_ok=True)
    disk.flush_parent(path)
