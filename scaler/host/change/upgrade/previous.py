"""Keep a component's files until its new version is verified, and restore them.

They are kept beside the receipt of the component, so a reset of the host deletes them.
"""

import contextlib
import glob
import os
import shutil
from typing import Dict, List

from scaler.host.change import written
from scaler.host.change.files import link_or_copy, remove, write_record
from scaler.host.common import RECORDS, Json, digest, output
from scaler.host.read.records import copy_of, directory_of, load, receipt_of, unedited_names, written_entries


def keep(files: Dict[str, List[str]], versions: Dict[str, str], records: str = RECORDS) -> Json:
    """Keep the ``files`` of each component, unless an upgrade to the same one of ``versions`` has kept them."""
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
                if path not in written_entries(records) and path in unedited_names(real, records):
                    written.set_entry(path, {"sha256": digest(real)}, records)
                link_or_copy(real, copy_of(path, directory))
            record["files"][path] = written_entries(records).get(path, {"sha256": ""})
        write_record(os.path.join(directory, "record"), record)
    return {"receipt": receipt_of(next(iter(files)), records)}


def restore(components: List[str], records: str = RECORDS) -> Json:
    """Put the kept files of ``components`` back, with scaler's record of each; delete the files that are new."""
    for directory in (directory_of(component, records) for component in components):
        for path, entry in load(os.path.join(directory, "record")).get("files", {}).items():
            if os.path.exists(copy_of(path, directory)):
                link_or_copy(copy_of(path, directory), os.path.realpath(path))
            elif os.path.lexists(path):
                os.unlink(path)
            written.set_entry(path, entry, records)
    output("systemctl", "daemon-reload", seconds=60)
    return {}


def forget(components: List[str], cache: str = "", records: str = RECORDS) -> Json:
    """Delete the kept files of ``components``, and the directory ``cache``."""
    for component in components:
        for directory in glob.glob(os.path.join(glob.escape(records), "*.kept", "upgrade-" + component)):
            # The record first: without its copy, a file would be deleted by a restore.
            remove(os.path.join(directory, "record"))
            shutil.rmtree(directory)
            with contextlib.suppress(OSError):
                os.rmdir(os.path.dirname(directory))
    if cache:
        shutil.rmtree(cache, ignore_errors=True)
    return {}
