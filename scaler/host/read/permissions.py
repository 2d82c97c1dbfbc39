"""Read the accounts with which processes run, and the owners and modes of files and directories."""

import contextlib
import grp
import os
import pwd
import re
import stat
from typing import Callable, Dict, Iterable, Iterator, Sequence, Tuple

from scaler.host.common import Json, Process

# systemd lends these IDs to units with DynamicUser=.
_DYNAMIC_IDS = range(0xEF00, 0xFFF0)


def _name(look_up: Callable[[int], Sequence[object]], number: int) -> str:
    """Return the name of a user or group; empty if it has no permanent one."""
    try:
        return "" if number in _DYNAMIC_IDS else str(look_up(number)[0])
    except KeyError:
        return ""


def _groups(numbers: Iterable[int]) -> Dict[str, int]:
    named = {_name(grp.getgrgid, number): number for number in numbers}
    return {name: number for name, number in named.items() if name}


def account_of(process: Process) -> Json:
    """Return the user and the groups of ``process``, and the groups that the user has without any unit."""
    status = dict(re.findall(r"(?m)^(\w+):(.*)$", process.read("status")))
    # A process that has just ended has no status.
    uid, gid = (int(status.get(key, "0").split()[0]) for key in ("Uid", "Gid"))
    user = _name(pwd.getpwuid, uid)
    memberships = os.getgrouplist(user, pwd.getpwuid(uid).pw_gid) if user and uid else []
    return {
        "user": user,
        "uid": uid,
        "groups": _groups([gid, *map(int, status.get("Groups", "").split())]),
        "member_of": sorted(_groups(memberships)),
    }


def with_parents(paths: Iterable[str]) -> Iterator[str]:
    """Yield ``paths`` and all directories above them, except the root."""
    for path in paths:
        place = path
        while place.strip("/"):
            yield place
            place = os.path.dirname(place)


def _statuses(paths: Iterable[str]) -> Iterator[Tuple[str, os.stat_result]]:
    for path in paths:
        with contextlib.suppress(OSError):
            yield path, os.stat(path)


def owners(paths: Iterable[str]) -> Dict[str, str]:
    """Return USER:GROUP for the paths that do not belong to root; an ID without a name counts as root."""
    found = {}
    for path, status in _statuses(paths):
        user = _name(pwd.getpwuid, status.st_uid) or "root"
        group = _name(grp.getgrgid, status.st_gid) or "root"
        if (user, group) != ("root", "root"):
            found[path] = user + ":" + group
    return found


def directory_modes(paths: Iterable[str]) -> Dict[str, str]:
    """Return the mode of each directory among ``paths``."""
    directories = (each for each in _statuses(paths) if stat.S_ISDIR(each[1].st_mode))
    return {path: "%04o" % stat.S_IMODE(status.st_mode) for path, status in directories}


def has_acl(path: str) -> bool:
    """Return whether an ACL grants access to ``path`` beyond its owner and mode."""
    try:
        return "system.posix_acl_access" in os.listxattr(path)
    except OSError:
        return False
