"""Make changes survive a power cut. This also runs on the controller.

A file's content is safe once the file is flushed; its creation, rename or removal once its directory is. Nothing here
flushes all file systems, since one of them may be a hung NFS mount.
"""

import contextlib
import errno
import os
from typing import Iterable, Union

AnyPath = Union[str, "os.PathLike[str]"]
# The suffix of a file that is not in its place yet.
STAGED = ".scaler-new"
# At a mount point, the directory with the files of an earlier installation.
ASIDE = ".scaler-aside"
# A directory that has only these names counts as empty.
NO_DATA = {"lost+found", ".snapshot", ".snapshots", ".zfs", ".keep", ".kubelet-keep", ".kubernetes-cni-keep", ASIDE}
# useradd copies these files to the home of the user etcd, which is etcd's data directory.
NO_DATA |= {".bashrc", ".bash_logout", ".bash_profile", ".profile"}


def boot_id() -> str:
    """Return the ID of this boot: what an earlier one did not flush may be empty or partial."""
    with contextlib.suppress(OSError), open("/proc/sys/kernel/random/boot_id") as file:
        return file.read().strip()
    return ""


def flush(path: AnyPath) -> None:
    """Flush a file or a directory, if it exists and allows that."""
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK)
    except (FileNotFoundError, PermissionError):
        return
    try:
        os.fsync(descriptor)
    except OSError as e:
        if e.errno != errno.EINVAL:
            e.filename = os.fspath(path)
            raise
    finally:
        os.close(descriptor)


def flush_parent(path: AnyPath) -> None:
    flush(os.path.dirname(path) or ".")


def flush_tree(top: AnyPath) -> None:
    """Flush a small directory with all that is in it; symlinks are not followed."""
    for directory, _, names in os.walk(top, topdown=False):
        for name in names:
            path = os.path.join(directory, name)
            if os.path.isfile(path) and not os.path.islink(path):
                flush(path)
        flush(directory)


def flush_file_systems(directories: Iterable[str]) -> None:
    """Flush the file systems of those ``directories`` that exist, for what other programs have written there."""
    import ctypes  # noqa: PLC0415 - it loads slowly, and few operations need it

    by_device = {os.stat(path).st_dev: path for path in directories if os.path.isdir(path)}
    for path in by_device.values():
        descriptor = os.open(path, os.O_RDONLY)
        try:
            if ctypes.CDLL(None, use_errno=True).syncfs(descriptor):
                raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), path)
        finally:
            os.close(descriptor)


def make_directories(path: AnyPath, mode: int = 0o777) -> None:
    """Create ``path`` with ``mode`` unless it exists, and its parents."""
    missing = []
    directory = os.path.abspath(path)
    while not os.path.lexists(directory):
        missing.append(directory)
        directory = os.path.dirname(directory)
    os.makedirs(path, mode, exist_ok=True)
    for directory in missing:
        flush_parent(directory)


def is_replaceable(path: str) -> bool:
    """Return whether root can replace a file: not if it or its directory is immutable, or mounted read-only."""
    real = os.path.realpath(path)
    return os.access(real, os.W_OK) and os.access(os.path.dirname(real), os.W_OK)


def move(source: AnyPath, target: AnyPath) -> None:
    """Rename a file, so that ``target`` never has only a part of its content."""
    flush(source)
    os.rename(source, target)
    flush_parent(target)
