"""Write files on this machine, whole or not at all, and keep private ones for one process."""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import os
import shutil
import stat
import tempfile
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, TYPE_CHECKING

from scaler.errors import NOT_WRITABLE_ERRNOS, InputError
from scaler.host import disk

if TYPE_CHECKING:
    from collections.abc import Iterator


BLOCK = 1 << 20


def replace(path: Path, content: bytes) -> None:
    """Replace the content of ``path`` atomically; keep its mode and owner, and follow a symbolic link."""
    path = path.resolve(strict=True)
    known = path.stat()
    write_atomically(path, content, mode=stat.S_IMODE(known.st_mode), owner=(known.st_uid, known.st_gid))


def write_atomically(path: Path, content: bytes, *, mode: int = 0o644, owner: tuple[int, int] | None = None) -> None:
    """Write ``content`` to ``path``, whole or not at all."""
    with new_file(path, mode) as file:
        if owner:
            # Only root may change the owner of a file.
            with suppress(PermissionError):
                os.fchown(file.fileno(), *owner)
        file.write(content)


@contextmanager
def new_file(path: Path, mode: int) -> Iterator[IO[bytes]]:
    """Yield a temporary file that is flushed and becomes ``path`` at the end, or is removed after an error."""
    with writing(path):
        disk.make_directories(path.parent)
        descriptor, temporary = tempfile.mkstemp(dir=path.parent, prefix=f".{path.name}.")
        try:
            with os.fdopen(descriptor, "wb") as file:
                yield file
                file.flush()
                os.fchmod(file.fileno(), mode)
                os.fsync(file.fileno())
            Path(temporary).replace(path)
        except BaseException:
            Path(temporary).unlink(missing_ok=True)
            raise
        disk.flush_parent(path)


@contextmanager
def writing(path: Path) -> Iterator[None]:
    """Name ``path`` in the error of a full or read-only disk; a write to an open file has no name in its error."""
    try:
        yield
    except OSError as e:
        if e.errno in NOT_WRITABLE_ERRNOS and not e.filename:
            e.filename = str(path)
        raise


def create_private(path: Path, content: bytes) -> None:
    """Create ``path`` with mode 0600; raises FileExistsError if it exists, also as a symbolic link."""
    disk.make_directories(path.parent, 0o700)
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    try:
        with os.fdopen(descriptor, "wb") as file:
            file.write(content)
        disk.flush(path)
        disk.flush_parent(path)
    except BaseException:
        path.unlink()
        raise


@contextmanager
def new_directory(target: Path) -> Iterator[Path]:
    """Yield a private directory that becomes ``target`` at the end, or is removed after an error."""
    try:
        disk.make_directories(target.parent)
        partial = Path(tempfile.mkdtemp(prefix=f".{target.name}.", dir=target.parent))
    except OSError as e:
        raise InputError(f"{target} cannot be created: {e.strerror or e}") from e
    try:
        yield partial
        partial.chmod(0o755)
        disk.flush_tree(partial)
        disk.move(partial, target)
    except OSError as e:
        raise InputError(f"{target} cannot be written: {e.strerror or e}") from e
    finally:
        shutil.rmtree(partial, ignore_errors=True)


@contextmanager
def locked_directory(path: Path) -> Iterator[None]:
    """Wait for other processes that have locked the directory ``path``, if its file system has such locks."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        with suppress(OSError):
            fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def sha256(path: Path) -> str:
    """Return the SHA-256 of a file as hexadecimal digits."""
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


@contextmanager
def private_directory(parent: Path | None = None, prefix: str = "scaler-run-") -> Iterator[Path]:
    """Create a directory that only this user can read; it is locked while in use, and removed afterwards."""
    _sweep(parent or Path(tempfile.gettempdir()), prefix)
    path = Path(tempfile.mkdtemp(prefix=prefix, dir=parent))
    lock = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        # NFS may refuse the lock; then the sweep cannot get it either.
        with suppress(OSError):
            fcntl.flock(lock, fcntl.LOCK_EX)
        yield path
    finally:
        shutil.rmtree(path, ignore_errors=True)
        os.close(lock)


def _sweep(parent: Path, prefix: str) -> None:
    """Remove this user's directories that no running process has locked.

    Keep an empty one: another process may have just created it, and not locked it yet.
    """
    for path in parent.glob(f"{prefix}*"):
        # Another process may remove the directory at the same time.
        with contextlib.suppress(OSError):
            lock = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
            try:
                if os.fstat(lock).st_uid == os.getuid() and any(path.iterdir()):
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    shutil.rmtree(path)
            finally:
                os.close(lock)
