"""Keep a component's files until its new version is verified, and restore them.

They are kept beside the receipt of the component, so a reset of the host deletes them.
"""

import contextlib
import glob
import hashlib
import os
import shutil
from pathlib import Path
from typing import Dict, List

from scaler.host.change.renewal import store, unedited_names, write
from scaler.host.common import CONTROL_PLANE, RECORDS, Json, digest, output
from scaler.host.read.certificates import load


def receipt_of(component: str, records: str) -> str:
    """Return the receipt that scaler wrote when it installed ``component``; empty if there is none."""
    names = ["etcd"] * (component == "etcd") + ["master" if component in CONTROL_PLANE else "worker"]
    return next(filter(os.path.exists, (os.path.join(records, name + ".json") for name in names)), "")


def directory_of(component: str, records: str) -> str:
    return os.path.join(records, Path(receipt_of(component, records)).stem + ".kept", "upgrade-" + component)


def copy_of(path: str, directory: str) -> str:
    return os.path.join(directory, hashlib.sha256(path.encode()).hexdigest())


def _clone(source: str, target: str) -> None:
    """Replace ``target`` by a hard link to ``source``, or by a copy on another file system."""
    if os.path.exists(target) and os.path.samefile(source, target):
        return
    temporary = os.path.join(os.path.dirname(target), ".scaler-upgrade")
    with contextlib.suppress(FileNotFoundError):
        os.unlink(temporary)
    try:
        os.link(source, temporary)
    except OSError:
        write(target, Path(source).read_bytes())
    else:
        os.replace(temporary, target)


def keep(files: Dict[str, List[str]], versions: Dict[str, str], records: str = RECORDS) -> Json:
    """Keep the ``files`` of each component, unless an upgrade to the same one of ``versions`` has kept them."""
    written_path = os.path.join(records, "written")
    written = load(written_path).get("files", {})
    for component, paths in files.items():
        directory = directory_of(component, records)
        record = load(os.path.join(directory, "record"))
        if record.get("to") != versions[component]:
            shutil.rmtree(directory, ignore_errors=True)
            record = {"version": 1, "to": versions[component], "files": {}}
        for each in (os.path.dirname(directory), directory):
            os.makedirs(each, mode=0o700, exist_ok=True)
        for path in [path for path in paths if path not in record["files"]]:
            real = os.path.realpath(path)
            if os.path.isfile(real):
                # Without a recorded digest, a file counts as edited once it has another link.
                if path not in written and path in unedited_names(real, records):
                    written[path] = {"sha256": digest(real)}
                    store(written_path, {"version": 1, "files": written})
                _clone(real, copy_of(path, directory))
            record["files"][path] = written.get(path, {"sha256": ""})
        store(os.path.join(directory, "record"), record)
    return {"receipt": receipt_of(next(iter(files)), records)}


def restore(components: List[str], records: str = RECORDS) -> Json:
    """Put the kept files of ``components`` back, with scaler's record of each; delete the files that are new."""
    written_path = os.path.join(records, "written")
    written = load(written_path).get("files", {})
    for directory in (directory_of(component, records) for component in components):
        for path, entry in load(os.path.join(directory, "record")).get("files", {}).items():
            if os.path.exists(copy_of(path, directory)):
                _clone(copy_of(path, directory), os.path.realpath(path))
            elif os.path.lexists(path):
                os.unlink(path)
            written[path] = entry
            store(written_path, {"version": 1, "files": written})
    output("systemctl", "daemon-reload", seconds=60)
    return {}


def forget(components: List[str], cache: str = "", records: str = RECORDS) -> Json:
    """Delete the kept files of ``components``, and the directory ``cache``."""
    for component in components:
        for directory in glob.glob(os.path.join(glob.escape(records), "*.kept", "upgrade-" + component)):
            # The record first: without its copy, a file would be deleted by a restore.
            with contextlib.suppress(FileNotFoundError):
                os.unlink(os.path.join(directory, "record"))
            shutil.rmtree(directory)
            with contextlib.suppress(OSError):
                os.rmdir(os.path.dirname(directory))
    if cache:
        shutil.rmtree(cache, ignore_errors=True)
    return {}
