"""Find the directories of an etcd member, and the disks on which a restore replaces them.

A ``place`` has the member's directories ``data`` and ``wal``, its ``user``, and its program ``etcd``.
An ordinary directory is renamed. A mount point cannot be renamed, and a link would leave its disk: their files are.
"""

import os
import re
import shutil
from typing import Dict, List, NamedTuple

from scaler.host.common import SYSTEM_PATH, Json, read_text

# Below the data directory, which may be a mount point.
WORK = "scaler-restore"
PARTIAL = ".partial"
Place = Dict[str, str]


class Swap(NamedTuple):
    """A directory of the member, and the one that etcd's tool has ``restored`` for it."""

    current: str
    restored: str
    by_file: bool

    @property
    def staged(self) -> str:
        """Where the restored files wait, on the file system of ``current``."""
        return os.path.join(self.current, WORK + ".staged") if self.by_file else self.restored

    def old(self, suffix: str) -> str:
        """Return where the member's files are kept."""
        if self.by_file:
            return os.path.join(self.current, os.path.basename(self.current) + suffix)
        return self.current + suffix

    def copies(self) -> List[str]:
        """Return the directories that may have restored files which are not in use."""
        return [self.restored, self.staged, self.staged + PARTIAL]


def work(place: Place, *names: str) -> str:
    return os.path.join(place["data"], WORK, *names)


def snap_directory(place: Place) -> str:
    return os.path.join(place["data"], "member", "snap")


def wal_directory(place: Place) -> str:
    return place["wal"] or os.path.join(place["data"], "member", "wal")


def restored_wal(place: Place) -> str:
    return place["wal"] + "." + WORK if place["wal"] else work(place, "restored", "member", "wal")


def swaps(place: Place) -> List[Swap]:
    """Return the directories that a restore replaces."""
    member, restored = os.path.join(place["data"], "member"), work(place, "restored", "member")
    snap, wal = snap_directory(place), wal_directory(place)
    nested = bool(place["wal"]) and os.path.commonpath([member, wal]) in (member, wal)
    if nested or any(map(_is_fixed, [member, snap, os.path.join(member, "wal")])):
        return [Swap(snap, os.path.join(restored, "snap"), by_file=True), Swap(wal, restored_wal(place), by_file=True)]
    found = [Swap(member, restored, by_file=False)]
    if place["wal"]:
        found.append(Swap(wal, restored_wal(place), by_file=_is_fixed(wal)))
    return found


def _is_fixed(path: str) -> bool:
    """Return whether ``path`` is a link or a mount point; os.path.ismount misses a bind mount of the same disk."""
    escaped = re.sub(r"[\s\\]", lambda found: "\\%03o" % ord(found.group()), os.path.realpath(path))
    mount_points = [line.split(" ")[4] for line in read_text("/proc/self/mountinfo").splitlines()]
    return os.path.islink(path) or escaped in mount_points


def files_in(directory: str) -> List[str]:
    """Return the paths of etcd's files, without subdirectories such as lost+found or the data of earlier restores."""
    names = os.listdir(directory) if os.path.isdir(directory) else []
    paths = [os.path.join(directory, name) for name in names if not name.endswith(".tmp")]
    return sorted(filter(os.path.isfile, paths))


def disks(place: Place, copies: List[str]) -> List[Json]:
    """Return the room for the copies, the database and the log; ``copies`` count as free, since they are deleted."""
    freed: Dict[int, int] = {}
    for path in _all_files(copies):
        status = os.stat(path)
        freed[status.st_dev] = freed.get(status.st_dev, 0) + status.st_size
    found = []
    for holds, path in (("copies", place["data"]), ("database", snap_directory(place)), ("log", wal_directory(place))):
        existing = path
        while not os.path.lexists(existing):
            existing = os.path.dirname(existing)
        disk: Json = {"holds": holds, "path": existing}
        if not os.path.isdir(existing):
            disk["fault"] = "is a broken link, or no directory"
        elif os.statvfs(existing).f_flag & os.ST_RDONLY:
            disk["fault"] = "is mounted read-only"
        else:
            disk["free_bytes"] = shutil.disk_usage(existing).free + freed.get(os.stat(existing).st_dev, 0)
        found.append(disk)
    return found


def _all_files(paths: List[str]) -> List[str]:
    found = set(filter(os.path.isfile, paths))
    for path in paths:
        for directory, _, names in os.walk(path):
            found.update(os.path.join(directory, name) for name in names)
    return sorted(found)


def find_program(place: Place, name: str) -> str:
    return shutil.which(name, path=os.path.dirname(place["etcd"]) + ":" + SYSTEM_PATH) or ""
