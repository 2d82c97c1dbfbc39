"""A host's disk: one sparse ext4 image, mounted over the shared base image. A full disk affects only its host."""

from __future__ import annotations

import contextlib
import os
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.clients.timeouts import scaled
from scaler.errors import LabError
from scaler.lab.mounts import holders, read_mounts
from scaler.lab.tools import do, within

if TYPE_CHECKING:
    from collections.abc import Iterator

# Directories of the host that are on the disk itself: overlayfs does not work on overlayfs, and etcd needs a real file
# system.
REAL = {"containerd": "/var/lib/containerd", "kubelet": "/var/lib/kubelet", "etcd": "/var/lib/etcd"}
_NEEDS_LOOP = "the lab needs loop devices and ext4 on this machine (modprobe loop)"
_RELEASE_SECONDS = 60
# The mount points in a host's directory.
_MOUNT, _ROOT = "disk", "root"


@dataclass(frozen=True)
class Disk:
    """The disk of one host, in its own directory."""

    directory: Path
    size: int
    base: Path

    @property
    def image(self) -> Path:
        """Return the path of the image file with everything that the host has written."""
        return self.directory / "disk.img"

    @property
    def mount(self) -> Path:
        """Return the directory where the image is mounted."""
        return self.directory / _MOUNT

    @property
    def root(self) -> Path:
        """Return the host's root directory: an overlay of the disk on the base image."""
        return self.directory / _ROOT

    @property
    def _seeded(self) -> Path:
        return self.mount / "seeded"

    def ensure(self) -> bool:
        """Create the disk unless it exists, and mount it. Return whether the host's own files are still missing."""
        for directory in (self.mount, self.root):
            directory.mkdir(parents=True, exist_ok=True)
        if not self.image.exists():
            self._format()
        if not os.path.ismount(self.mount):
            self._attach()
        new = not self._seeded.exists()
        if new:
            for name in ("upper", "work", *REAL):
                (self.mount / name).mkdir(exist_ok=True)
        if not os.path.ismount(self.root):
            layers = f"lowerdir={self.base},upperdir={self.mount / 'upper'},workdir={self.mount / 'work'}"
            do(["mount", "-t", "overlay", "overlay", "-o", layers, str(self.root)])
        return new

    @contextlib.contextmanager
    def copy_of_base(self) -> Iterator[None]:
        """Create the image as a full copy of the base image, mounted at ``root`` until the block ends."""
        self.detach()
        self.root.mkdir(parents=True, exist_ok=True)
        new = self._new_image("-d", str(self.base), "-E", "lazy_itable_init=0")
        do(["mount", "-o", "loop", str(new), str(self.root)], hint=_NEEDS_LOOP)
        try:
            yield
        finally:
            self.detach()
        new.replace(self.image)

    def seeded(self) -> None:
        """Record that all of the host's own files are on the disk."""
        self._seeded.touch()

    def wipe(self) -> None:
        """Delete the image. It is faster to create a new one than to empty the old one."""
        self.detach()
        self.image.unlink(missing_ok=True)

    def detach(self) -> None:
        """Unmount the disk, and wait until its loop device is released."""
        release_disk(self.directory)

    def fill(self, leave: int) -> None:
        """Fill the disk up to ``leave`` free bytes.

        The space is allocated, not written, so this machine's disk does not fill up.
        """
        filler = os.open(self.mount / "fill", os.O_CREAT | os.O_WRONLY, 0o600)
        try:
            piece = self.size
            # The file system needs some blocks to manage the allocation, so the last space is allocated in smaller and
            # smaller pieces.
            while piece >= os.statvfs(self.mount).f_bsize:
                end, free = os.fstat(filler).st_size, self.free() - leave
                if free < piece:
                    piece //= 2
                    continue
                try:
                    os.posix_fallocate(filler, end, piece)
                except OSError:
                    piece //= 2
        finally:
            os.close(filler)

    def unfill(self) -> None:
        """Free the space that ``fill`` allocated."""
        (self.mount / "fill").unlink(missing_ok=True)

    def free(self) -> int:
        """Return how many bytes the host can still write."""
        stat = os.statvfs(self.mount)
        return stat.f_bavail * stat.f_bsize

    def _format(self) -> None:
        # No journal: the disk is temporary, and need not survive a power failure of this machine.
        self._new_image("-O", "^has_journal", "-E", "lazy_itable_init=1,nodiscard").replace(self.image)

    def _new_image(self, *features: str) -> Path:
        new = self.image.with_suffix(".new")
        new.unlink(missing_ok=True)
        with new.open("xb") as image:
            image.truncate(self.size)
        do(["mkfs.ext4", "-q", "-F", "-m", "0", *features, str(new)], timeout=600)
        return new

    def _attach(self) -> None:
        do(["e2fsck", "-p", str(self.image)], timeout=300, check=False)
        do(["mount", "-o", "loop,noatime,noinit_itable,nobarrier", str(self.image), str(self.mount)], hint=_NEEDS_LOOP)


def mounts_below(directory: Path) -> list[Path]:
    """Return every mount point at or below ``directory``, in the order in which they can be unmounted."""
    points = [point for point, _ in read_mounts() if point.is_relative_to(directory)]
    return points[::-1]


def share(directory: Path) -> None:
    """Make ``directory`` a shared mount, so that later mounts and unmounts in it reach every host.

    A host inherits the mounts of the hosts that were created before it. If this machine's own root mount is private, as
    it is without systemd, the new host would keep the disks of other hosts in use for as long as it runs.
    """
    if directory not in mounts_below(directory):
        do(["mount", "--bind", str(directory), str(directory)])
    do(["mount", "--make-shared", str(directory)])


def unmount_below(directory: Path) -> None:
    """Unmount everything in ``directory``. It may be busy for a moment after its processes have ended."""

    def clean() -> bool:
        for point in mounts_below(directory):
            do(["umount", str(point)], check=False)
        return not mounts_below(directory)

    if not within(_RELEASE_SECONDS, clean) and (left := mounts_below(directory)):
        raise _in_use(directory, f"{left[0]} is still mounted")


def release_disk(directory: Path) -> None:
    """Unmount the disk in a host's ``directory``, in every mount namespace, and wait until its loop device is free."""
    unmount_below(directory)
    # Private mount namespaces keep their copies of a mount until its mount point is deleted.
    for point in (_ROOT, _MOUNT):
        with contextlib.suppress(OSError):
            (directory / point).rmdir()
    wait_for_loops(directory)


def wait_for_loops(directory: Path) -> None:
    """Wait until the loop devices of the unmounted images in ``directory`` are released."""
    if not within(_RELEASE_SECONDS, lambda: not loops_on(directory)) and (left := loops_on(directory)):
        raise _in_use(directory, f"/dev/{left[0]}, a disk in {directory}, is still in use")


def _in_use(directory: Path, what: str) -> LabError:
    found = holders(directory, loops_on(directory))
    step = "stop these processes"
    if not found:
        step = "no process is seen to hold it: check lsns --type mnt and losetup --list"
    message = "\n".join([f"{what} after {scaled(_RELEASE_SECONDS):g} s", *found])
    return LabError(message, hint=f"{step}, then run the same command again")


def loops_on(directory: Path) -> list[str]:
    """Return the loop devices whose image is in ``directory``."""
    found = []
    for backing in Path("/sys/block").glob("loop*/loop/backing_file"):
        # The loop device may be released while it is read.
        with contextlib.suppress(OSError):
            if Path(backing.read_text().strip().removesuffix(" (deleted)")).is_relative_to(directory):
                found.append(backing.parts[3])
    return found
