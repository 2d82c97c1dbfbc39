"""Record the state of the directories that units and pods fill, and restore it."""

import contextlib
import os
import stat
from pathlib import Path
from typing import Any, Collection, Dict, Iterable, List

from scaler_pods import mounts_below


def owners_of(paths: Iterable[str]) -> Dict[str, List[int]]:
    """Return the mode, the UID and the GID of each of ``paths``."""
    found = {path: os.lstat(path) for path in paths}
    return {path: [each.st_mode, each.st_uid, each.st_gid] for path, each in found.items()}


def state_of(directories: List[str]) -> Dict[str, Any]:
    """Return mode and owner of each path in ``directories``, and the mount points below them."""
    tops = [Path(directory).resolve() for directory in directories if Path(directory).is_dir()]
    paths: Dict[str, List[int]] = {}
    for top in tops:
        below = [os.path.join(place, name) for place, names, files in os.walk(top) for name in (*names, *files)]
        paths.update(owners_of((str(top), *below)))
    return {"paths": paths, "mounts": [mount for top in tops for mount in mounts_below(top)]}


def restore_owners(paths: Dict[str, List[int]]) -> None:
    """Give each of ``paths`` its former mode and owner: a unit may have changed them, for a user that is removed."""
    for name, (mode, uid, gid) in paths.items():
        with contextlib.suppress(OSError):
            found = os.lstat(name)
            if [found.st_mode, found.st_uid, found.st_gid] != [mode, uid, gid]:
                os.chown(name, uid, gid, follow_symlinks=False)
                if not stat.S_ISLNK(mode):
                    os.chmod(name, stat.S_IMODE(mode))


def empty(path: Path, device: int, paths: Collection[str] = ()) -> None:
    """Remove the contents of ``path`` except ``paths``; skip new directories that are not on ``device``."""
    with contextlib.suppress(OSError):
        for entry in os.scandir(path):
            with contextlib.suppress(OSError):
                own = entry.stat(follow_symlinks=False).st_dev
                if not entry.is_dir(follow_symlinks=False):
                    if entry.path not in paths:
                        os.unlink(entry.path)
                elif entry.path in paths:
                    empty(Path(entry.path), own, paths)
                elif own == device:
                    empty(Path(entry.path), device)
                    os.rmdir(entry.path)
