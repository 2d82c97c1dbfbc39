"""Write files atomically: each is staged beside its place, flushed, and then renamed."""

import contextlib
import glob
import hashlib
import json
import os
import shutil
import sys
import tempfile
from typing import Any, BinaryIO, Dict, Iterable, Iterator, List, Optional, Tuple

from scaler.host import disk
from scaler.host.programs import runs_etcd

# Large files are flushed piece by piece: what else uses the disk waits behind all that is flushed at once. An etcd
# member holds up the cluster's writes meanwhile, so beside one the pieces are smaller.
FLUSH_BYTES = 4 << 20
FLUSH_BYTES_BESIDE_ETCD = 1 << 20


class StagedFile:
    """The next version of ``path``, under a ``temporary`` name; ``with`` discards it unless it was renamed."""

    def __init__(self, path: str) -> None:
        self.path = path
        suffix = "." + disk.boot_id()[:8] + disk.STAGED
        for other in staged_versions(path):
            # A power cut has left it; one of this boot may still be written.
            if not other.endswith(suffix):
                remove(other)
        descriptor, self.temporary = tempfile.mkstemp(suffix, _prefix_of(path), os.path.dirname(path))
        os.close(descriptor)

    def __enter__(self) -> "StagedFile":  # noqa: PYI034 - Python 3.6 has no Self
        return self

    def __exit__(self, *_: object) -> None:
        self.discard()

    def fill(
        self,
        blocks: Iterable[bytes],
        *,
        like: str = "",
        keep_time: bool = False,
        mode: Optional[int] = None,
        owner: Optional[Tuple[int, int]] = None,
        piece: int = FLUSH_BYTES,
    ) -> str:
        """Write and flush ``blocks``, and return their SHA-256.

        The file is private, unless it gets ``mode`` and ``owner``, or the attributes of the file ``like``.
        """
        with _naming(self.path), open(os.open(self.temporary, os.O_WRONLY | os.O_NOFOLLOW), "wb") as file:
            sha256 = _write_in_pieces(file, blocks, piece)
            if like:
                self._copy_attributes(like, file, keep_time=keep_time)
            if mode is not None:
                os.fchmod(file.fileno(), mode)
            if owner is not None:
                os.fchown(file.fileno(), *owner)
            os.fsync(file.fileno())
        return sha256

    def _copy_attributes(self, source: str, file: BinaryIO, *, keep_time: bool) -> None:
        """Copy the owner, the mode, and the extended attributes, which include the SELinux label."""
        status = os.stat(source)
        # On its own machine, scaler need not be root.
        with contextlib.suppress(PermissionError):
            os.fchown(file.fileno(), status.st_uid, status.st_gid)
        shutil.copystat(source, self.temporary)
        if not keep_time:
            os.utime(self.temporary)

    def make_symlink(self, target: str) -> None:
        self.discard()
        os.symlink(target, self.temporary)

    def make_hard_link(self, source: str) -> None:
        self.discard()
        os.link(source, self.temporary)

    def rename(self) -> None:
        """Put the file in its place; the caller flushes the directory, once for many files."""
        os.replace(self.temporary, self.path)

    def commit(self) -> None:
        """Put the file in its place, so that it survives a power cut."""
        self.rename()
        disk.flush_parent(self.temporary)

    def discard(self) -> None:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(self.temporary)


def _prefix_of(path: str) -> str:
    return ".%s." % os.path.basename(path)[:200]


def staged_versions(path: str) -> List[str]:
    """Return the temporary files that were staged for ``path``."""
    prefix = os.path.join(os.path.dirname(path), _prefix_of(path))
    return glob.glob(glob.escape(prefix) + "*" + disk.STAGED)


@contextlib.contextmanager
def _naming(path: str) -> Iterator[None]:
    """Add ``path`` to an error that names no file, like that of a write to a full disk."""
    try:
        yield
    except OSError as e:
        e.filename = e.filename or path
        raise


def _write_in_pieces(file: BinaryIO, blocks: Iterable[bytes], piece: int) -> str:
    sha256 = hashlib.sha256()
    flushed = 0
    for block in blocks:
        sha256.update(block)
        for start in range(0, len(block), piece):
            file.write(block[start : start + piece])
            if file.tell() - flushed >= piece:
                flushed = file.tell()
                os.fdatasync(file.fileno())
    file.flush()
    return sha256.hexdigest()


def blocks_of(path: str) -> Iterator[bytes]:
    with open(path, "rb") as file:
        yield from iter(lambda: file.read(FLUSH_BYTES_BESIDE_ETCD), b"")


def _piece_bytes() -> int:
    return FLUSH_BYTES_BESIDE_ETCD if runs_etcd() else FLUSH_BYTES


def _if_exists(path: str) -> str:
    return path if os.path.exists(path) else ""


def write(path: str, content: bytes, *, mode: Optional[int] = None) -> None:
    """Replace a file, which keeps its attributes, or create a private one; ``mode`` applies in both cases."""
    with StagedFile(path) as staged:
        staged.fill([content], like=_if_exists(path), mode=mode)
        staged.commit()


def write_record(path: str, record: Dict[str, Any]) -> None:
    """Write ``record`` as JSON with sorted keys, and create its directory."""
    disk.make_directories(os.path.dirname(path))
    write(path, json.dumps(record, indent=1, sort_keys=True).encode())


def copy(source: str, target: str) -> None:
    """Copy a symlink as a symlink, and a file with its attributes and times."""
    with StagedFile(target) as staged:
        if os.path.islink(source):
            staged.make_symlink(os.readlink(source))
        else:
            staged.fill(blocks_of(source), like=source, keep_time=True, piece=_piece_bytes())
        staged.commit()


def link_or_copy(source: str, target: str) -> None:
    """Replace ``target`` by a hard link to ``source``; on another file system, replace only its content."""
    if os.path.exists(target) and os.path.samefile(source, target):
        return
    with contextlib.suppress(OSError), StagedFile(target) as staged:
        staged.make_hard_link(source)
        staged.commit()
        return
    with StagedFile(target) as staged:
        staged.fill(blocks_of(source), like=_if_exists(target), piece=_piece_bytes())
        staged.commit()


def remove(path: disk.AnyPath) -> None:
    """Remove a file if it exists."""
    with contextlib.suppress(FileNotFoundError):
        os.unlink(path)
        disk.flush_parent(path)


def install_program(source: str, target: str) -> None:
    """Move the file ``source``, which was sent to this host, to ``target``, and make it executable."""
    if os.path.exists(target) and not os.path.exists(source):
        return
    with StagedFile(target) as staged:
        staged.fill(blocks_of(source), mode=0o755, piece=_piece_bytes())
        staged.commit()
    remove(source)


def receive(path: str, sha256: str) -> Dict[str, bool]:
    """Write the standard input to a private file, if it has the digest ``sha256``; return whether it ``arrived``."""
    blocks = iter(lambda: sys.stdin.buffer.read(FLUSH_BYTES_BESIDE_ETCD), b"")
    with StagedFile(path) as staged:
        arrived = staged.fill(blocks) == sha256
        if arrived:
            staged.commit()
    return {"arrived": arrived}


def remove_directory(path: str) -> None:
    """Remove a directory with its content, if it exists; a symlink is not followed."""
    if os.path.isdir(path) and not os.path.islink(path):
        shutil.rmtree(path)
        disk.flush_parent(path)
    else:
        remove(path)
