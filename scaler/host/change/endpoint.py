"""Edit files for a new endpoint, and revert the edits.

The record of an unfinished move has each edit, and the services that still need a restart.
"""

import os
import re
from typing import List

from scaler.host.change import files
from scaler.host.change.renewal import change_files, forget
from scaler.host.common import RECORDS, Json
from scaler.host.read.endpoint import RECORD
from scaler.host.read.records import load


def replace_texts(record: Json, records: str, edits: List[Json]) -> None:
    def change(path: str, text: str) -> str:
        for each in edits:
            parts = re.split(re.escape(each["old"]) + r"(?![\w.:])", text)
            if each["path"] == path and parts[1:]:
                text = each["new"].join(parts)
                record["pending"] = sorted({*record["pending"], *each["restarts"]})
        return text

    change_files(record, os.path.join(records, RECORD), sorted({each["path"] for each in edits}), change)


def edit(run: str, edits: List[Json], records: str = RECORDS) -> Json:
    """Replace the ``old`` text of each edit by its ``new`` text, and record the edits for a rollback."""
    record = load(os.path.join(records, RECORD)) or {"version": 1, "changes": [], "own": {}, "pending": []}
    record["changes"] += [dict(each, run=run) for each in edits]
    replace_texts(record, records, edits)
    return {}


def revert(runs: List[str], kind: str, records: str = RECORDS) -> Json:
    """Revert the edits of one ``kind`` that ``runs`` have made."""
    record = load(os.path.join(records, RECORD))
    edits = [each for each in record.get("changes", ()) if each["run"] in runs and each["kind"] == kind]
    if edits:
        replace_texts(record, records, [dict(each, old=each["new"], new=each["old"]) for each in reversed(edits)])
    return save(dict(record, changes=[each for each in record.get("changes", ()) if each not in edits]), records)


def clear(key: str, records: str = RECORDS) -> Json:
    """Empty the ``changes`` or the ``pending`` services of the record."""
    return save(dict(load(os.path.join(records, RECORD)), **{key: []}), records)


def save(record: Json, records: str) -> Json:
    """Store the record, or delete it if it is empty."""
    if record.get("changes") or record.get("pending"):
        files.write_record(os.path.join(records, RECORD), record)
        return {}
    return forget(None, records, RECORD)
