"""Find and read the records of previous files; ``change.kept_files`` describes them."""

import glob
import os
from typing import List

from scaler.host.common import Json
from scaler.host.read.records import load, receipt_of

RECORD = "record"
# A record of the whole host lies beside the receipt of the bundle that is removed last.
_SERVICES_BY_LIFETIME = ("kubelet", "etcd")


def directories_named(name: str, records: str) -> List[str]:
    """Return the existing directories of previous files that are called ``name``, beside any receipt."""
    return sorted(glob.glob(os.path.join(glob.escape(records), "*.kept", name)))


def directory_of(name: str, records: str, group: str = "") -> str:
    """Return the directory of the record ``name``, which is about a ``group`` of services, or about the whole host."""
    for directory in directories_named(name, records):
        if os.path.exists(os.path.join(directory, RECORD)):
            return directory
    receipts = [receipt_of(each, records) for each in ([group] if group else _SERVICES_BY_LIFETIME)]
    # The hosts of an adopted cluster have no receipt.
    receipt = next(filter(None, receipts), "host.json")
    bundle, _ = os.path.splitext(os.path.basename(receipt))
    return os.path.join(records, bundle + ".kept", name)


def load_record(name: str, records: str) -> Json:
    """Return the record ``name``; empty if the host has none."""
    return load(os.path.join(directory_of(name, records), RECORD))
