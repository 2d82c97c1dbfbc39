"""Read scaler's records on a host: the receipts of bundles, what scaler wrote last, and files kept for a rollback."""

import contextlib
import glob
import hashlib
import json
import os
from typing import Dict, List

from scaler.host.common import CONTROL_PLANE, RECORDS, Json, digest, read_bytes
from scaler.migrations.on_hosts import written_files

# The bundles that may have installed a component or a group of services; all others are in the worker's bundle.
_BUNDLES = {
    **dict.fromkeys((*CONTROL_PLANE, "apiserver", "controllers"), ("master",)),
    "etcd": ("etcd", "master"),
    "loadbalancer": ("loadbalancer",),
}


def load(path: str) -> Json:
    """Return a record; empty if it is missing or damaged."""
    with contextlib.suppress(ValueError, TypeError):
        return dict(json.loads(read_bytes(path).decode()))
    return {}


def written_path(records: str) -> str:
    # Not *.json: those are receipts.
    return os.path.join(records, "written")


def stored_entries(records: str) -> Dict[str, Json]:
    return dict(load(written_path(records)).get("files", {}))


def written_entries(records: str) -> Dict[str, Json]:
    """Return the entry of each file that scaler has written, by path; ``change.written`` describes the entries."""
    return written_files.complete(stored_entries(records), listed_files(records))


def receipts(records: str) -> List[str]:
    """Return the paths of all receipts, the oldest first."""
    return sorted(glob.glob(glob.escape(records) + "/*.json"), key=os.path.getmtime)


def listed_files(records: str) -> Dict[str, float]:
    """Return the files of all receipts, each with the time of the newest receipt that lists it."""
    times = {}
    for receipt in receipts(records):
        for name in load(receipt).get("files", ()):
            times[name] = os.path.getmtime(receipt)
    return times


def unedited_names(path: str, records: str) -> List[str]:
    """Return the names under which scaler has installed the file ``path``, unless it was edited since."""
    entries = written_entries(records)
    names = [name for name in listed_files(records) if os.path.realpath(name) == path]
    return [name for name in names if name in entries and entries[name]["sha256"] == digest(path)]


def kept_name(path: str) -> str:
    """Return the name under which the previous version of ``path`` is kept."""
    return hashlib.sha256(path.encode()).hexdigest()


def receipt_of(component: str, records: str) -> str:
    """Return the receipt that scaler wrote when it installed ``component``; empty if there is none."""
    bundles = _BUNDLES.get(component, ("worker",))
    paths = [os.path.join(records, bundle + ".json") for bundle in bundles]
    return next(filter(os.path.exists, paths), "")


def unfinished_settings(records: str = RECORDS) -> Dict[str, List[str]]:
    """Return the groups of services whose new settings are not verified yet, each with the units to restart."""
    paths = sorted(glob.glob(os.path.join(glob.escape(records), "*.kept", "apply-*", "record")))
    return {record["group"]: record["units"] for record in map(load, paths) if record}


def read_unfinished(records: str = RECORDS) -> Json:
    return {"units": unfinished_settings(records)}


def copy_of(path: str, directory: str) -> str:
    return os.path.join(directory, kept_name(path))
