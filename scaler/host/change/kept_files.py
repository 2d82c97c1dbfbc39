"""Keep the files that a change replaces until their new versions are verified.

Each change has its own directories beside the receipt, so a reset of the host deletes them. A directory has the copies,
and a file ``record``. A file that the record lists without a copy did not exist.
"""

import contextlib
import glob
import os
from typing import Callable

from scaler.host import disk
from scaler.host.change import written
from scaler.host.change.files import remove, remove_directory
from scaler.host.common import Json
from scaler.host.read.records import copy_of, written_entries

# Copies a file, given its source and its target.
Copier = Callable[[str, str], None]


def create_directory(directory: str) -> None:
    """Create the directory for kept files, for root only."""
    for path in (os.path.dirname(directory), directory):
        disk.make_directories(path, 0o700)


def keep_file(path: str, directory: str, copy: Copier, records: str) -> Json:
    """Keep ``path`` in ``directory``, and return its entry in the record of written files."""
    written.store_all(records)
    real_path = os.path.realpath(path)
    if os.path.isfile(real_path):
        copy(real_path, copy_of(path, directory))
    return written_entries(records).get(path, {"sha256": ""})


def restore_file(path: str, directory: str, copy: Copier) -> None:
    """Put the kept version of ``path`` back; delete the file if it is new."""
    if os.path.exists(copy_of(path, directory)):
        copy(copy_of(path, directory), os.path.realpath(path))
    else:
        remove(path)


def delete_directory(name: str, records: str) -> None:
    """Delete the directory of kept files that is called ``name``, beside any receipt."""
    for directory in glob.glob(os.path.join(glob.escape(records), "*.kept", name)):
        # The record first: without its copy, a file would be deleted by a restore.
        remove(os.path.join(directory, "record"))
        remove_directory(directory)
        with contextlib.suppress(OSError):
            os.rmdir(os.path.dirname(directory))
