"""Merge the records in which 801aff39 keeps the previous files of an upgrade, one for each component.

Today each group of services has one record. The copies become hard links in its directory, then its record is written,
and then the old one is deleted, so the merge can be repeated after a crash.
"""

import os

from scaler.host import disk
from scaler.host.change import files
from scaler.host.change.kept_files import KeptFiles
from scaler.host.common import Json, digest
from scaler.host.read.kept_files import RECORD, directories_named
from scaler.host.read.records import copy_of, load

# The group of each component, in the order of the restarts.
_GROUPS = (
    ("etcd", "etcd"),
    ("kube-apiserver", "apiserver"),
    ("kube-controller-manager", "controllers"),
    ("kube-scheduler", "controllers"),
    ("runc", "node"),
    ("containerd", "node"),
    ("kubelet", "node"),
    ("kube-proxy", "node"),
)


def merge(records: str) -> None:
    """Replace the record of each component in the directory ``records`` by one of its group."""
    for component, group in _GROUPS:
        for directory in directories_named("upgrade-" + component, records):
            old = load(os.path.join(directory, RECORD))
            # The old and the new record of etcd have the same place.
            kept = KeptFiles("upgrade-" + group, records, group)
            if "to" in old:
                _add(kept, component, old, directory)
            if directory != kept.directory:
                files.remove(os.path.join(directory, RECORD))
                files.remove_directory(directory)


def _add(kept: KeptFiles, component: str, old: Json, directory: str) -> None:
    disk.make_directories(kept.directory, 0o700)
    installed = load(kept.receipt).get("files", {})
    for path, written_entry in old["files"].items():
        copy = copy_of(path, directory)
        # The old record does not say what the upgrade has written, so the present file counts as that.
        entry = {"written": written_entry, "digests": [digest(copy), digest(path)]}
        if os.path.exists(copy):
            files.link_or_copy(copy, copy_of(path, kept.directory))
            if path in installed:
                entry["receipt"] = installed[path]
        kept.record["files"][path] = entry
        kept.record.setdefault("versions", {})[path] = old["to"]
    # A copy on another file system lacks the mode of its file, which only the restore of a link leaves as it is.
    kept.record["linked"] = sorted(kept.record["files"])
    unit = component + ".service"
    if component != "runc" and unit not in kept.record["units"]:
        kept.record["units"].append(unit)
    kept.record["activated"] = True
    kept.record.pop("to", None)
    kept.store()
