"""Write /var/lib/scaler/written, by which scaler knows its own files from files that were changed by hand.

The entry of a file has the ``sha256`` of what scaler rendered last, empty if that is unknown, and its ``text`` unless
it is a secret or a binary. After scaler has updated the members in an edited file, ``merged`` is the digest of the
result and ``edited`` the text before that. Texts are in Base64.
"""

import base64
import os
from typing import Dict, Iterable

from scaler.host.change import files
from scaler.host.common import Json, digest, read_bytes
from scaler.host.read.records import stored_entries, written_entries, written_path


def store(entries: Dict[str, Json], records: str) -> None:
    """Replace all entries in the directory ``records``, if they differ."""
    if not entries:
        files.remove(written_path(records))
    elif entries != stored_entries(records):
        files.write_record(written_path(records), {"version": 1, "files": entries})


def store_all(records: str) -> None:
    """Store an entry for each installed file; call this before a change of the files or their receipts."""
    store(written_entries(records), records)


def set_entry(name: str, entry: Json, records: str) -> None:
    store({**written_entries(records), name: entry}, records)


def record_contents(names: Iterable[str], records: str) -> None:
    """Record the present content of the files ``names`` as scaler's own."""
    entries = written_entries(records)
    for name in names:
        entry = entries.setdefault(name, {})
        entry["sha256"] = digest(name)
        if "text" in entry:
            entry["text"] = base64.b64encode(read_bytes(name)).decode()
    store(entries, records)


def replace_digest(path: str, old: str, new: str, records: str) -> None:
    """If scaler wrote the ``old`` content of the file at the real ``path``, record the ``new`` one as scaler's too."""
    for name, entry in written_entries(records).items():
        if entry.get("sha256") == old and os.path.realpath(name) == path:
            set_entry(name, dict(entry, sha256=new), records)
