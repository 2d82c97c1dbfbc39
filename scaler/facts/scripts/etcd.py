"""Read the free space of the disk that has etcd's database."""

import glob
import os

from scaler.facts.scripts.common import Json, link, processes


def disk() -> Json:
    """Find the database among the open files of etcd, which works with any configuration and in a container.

    If several processes of etcd run, return the disk with the least free space.
    """
    found = []
    for process in processes(["etcd"]):
        for descriptor in glob.glob(process.path + "/fd/*"):
            path = link(descriptor)
            if path.endswith("/member/snap/db"):
                stat = os.statvfs(descriptor)
                found.append((stat.f_bavail * stat.f_frsize, os.path.dirname(path)))
    if not found:
        raise SystemExit("no process called etcd has a database open")
    free, path = min(found)
    return {"path": path, "free": free}
