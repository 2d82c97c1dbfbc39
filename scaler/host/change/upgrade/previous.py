"""Keep a component's files until its new version is verified, and restore them."""

import os
import shutil
from typing import Dict, List

from scaler.host.change import kept_files, written
from scaler.host.change.files import link_or_copy, write_record
from scaler.host.common import RECORDS, Json, output
from scaler.host.read.records import directory_of, load, receipt_of
from scaler.host.unit_paths import is_unit_file


def keep(files: Dict[str, List[str]], versions: Dict[str, str], records: str = RECORDS) -> Json:
    """Keep the ``files`` of each component, unless an upgrade to the same one of ``versions`` has kept them."""
    for component, paths in files.items():
        directory = directory_of(component, records)
        record = load(os.path.join(directory, "record"))
        if record.get("to") != versions[component]:
            kept_files.delete_directory(os.path.basename(directory), records)
            record = {"version": 1, "to": versions[component], "files": {}}
        kept_files.create_directory(directory)
        for path in [path for path in paths if path not in record["files"]]:
            record["files"][path] = kept_files.keep_file(path, directory, link_or_copy, records)
        write_record(os.path.join(directory, "record"), record)
    return {"receipt": receipt_of(next(iter(files)), records)}


def restore(components: List[str], records: str = RECORDS) -> Json:
    """Put the kept files of ``components`` back, with scaler's record of each; delete the files that are new."""
    paths = []
    for directory in (directory_of(component, records) for component in components):
        for path, entry in load(os.path.join(directory, "record")).get("files", {}).items():
            kept_files.restore_file(path, directory, link_or_copy)
            written.set_entry(path, entry, records)
            paths.append(path)
    if any(map(is_unit_file, paths)):
        output("systemctl", "daemon-reload", seconds=60)
    return {}


def forget(components: List[str], cache: str = "", records: str = RECORDS) -> Json:
    """Delete the kept files of ``components``, and the directory ``cache``."""
    for component in components:
        kept_files.delete_directory("upgrade-" + component, records)
    if cache:
        shutil.rmtree(cache, ignore_errors=True)
    return {}
