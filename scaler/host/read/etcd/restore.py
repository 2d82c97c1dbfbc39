"""Read an etcd member's files, and the state of its last restore."""

import glob
import json
import os
from typing import List

from scaler.host.common import Json, read_text
from scaler.host.disk import STAGED
from scaler.host.read.etcd import directories
from scaler.host.read.etcd.database import ChangedError, summarize
from scaler.host.read.etcd.directories import (
    Place,
    disks,
    files_in,
    snap_directory,
    swaps,
    wal_directory,
    work,
)
from scaler.host.read.etcd.log import known_to_raft, read_log


def database_in(data: str) -> str:
    return os.path.join(data, "member", "snap", "db")


def read_record(place: Place) -> Json:
    return dict(json.loads(read_text(work(place, "record")) or "{}"))


def read(place: Place, *, content: bool = True) -> Json:
    """Read the free space and the record of the last restore; with ``content`` also the member's log and database."""
    files = [database_in(place["data"]), *files_in(wal_directory(place))]
    found: Json = {
        "disks": disks(place, copies_in(place)),
        "size_bytes": sum(os.path.getsize(path) for path in files if os.path.isfile(path)),
        "tool": directories.find_program(place, "etcdutl"),
        "record": read_record(place) or None,
    }
    try:
        if content and found["size_bytes"]:
            found.update(data=_read_data(place), log=log_end(wal_directory(place)))
    except (OSError, ValueError) as e:
        found.update(damage=str(e), is_written=isinstance(e, ChangedError))
    return found


def _read_data(place: Place) -> Json:
    data = summarize(database_in(place["data"]))
    listed = {member["ID"] for member in data["members"]}
    current = known_to_raft(listed, snap_directory(place), wal_directory(place))
    return dict(data, members=[member for member in data["members"] if member["ID"] in current])


def log_end(directory: str) -> Json:
    log = read_log(directory)
    return {name: getattr(log, name) for name in ("cluster_id", "member_id", "term", "last_index")}


def copies_in(place: Place) -> List[str]:
    paths = glob.glob(os.path.join(glob.escape(work(place)), "*"))
    # A copy that was interrupted has a hidden name.
    paths += glob.glob(os.path.join(glob.escape(work(place)), ".*" + STAGED))
    for directory in swaps(place):
        paths += directory.copies()
    return [path for path in paths if path != work(place, "record")]
