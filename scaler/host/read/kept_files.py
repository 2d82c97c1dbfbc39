"""Find and read the records of previous files; ``change.kept_files`` describes them."""

import glob
import os
from typing import List

from scaler.host.common import Json
from scaler.host.read.records import load, receipt_of
from scaler.migrations.on_hosts import separate_records

RECORD = "record"
# The directory of the records that belong to no receipt. The hosts of an adopted cluster have none.
WHOLE_HOST = "host.kept"


def directories_named(pattern: str, records: str) -> List[str]:
    """Return the existing directories of previous files whose name matches ``pattern``."""
    return sorted(glob.glob(os.path.join(glob.escape(records), "*.kept", pattern)))


def directory_of(name: str, records: str, group: str = "") -> str:
    """Return the directory of the record ``name``, which is about a ``group`` of services, or about the whole host."""
    for directory in directories_named(name, records):
        if os.path.exists(os.path.join(directory, RECORD)):
            return directory
    receipt = receipt_of(group, records) if group else ""
    if receipt:
        return os.path.join(os.path.splitext(receipt)[0] + ".kept", name)
    return os.path.join(records, WHOLE_HOST, name)


def load_record(name: str, records: str) -> Json:
    """Return the record ``name``; empty if the host has none."""
    return load(os.path.join(directory_of(name, records), RECORD)) or separate_records.read(name, records)
