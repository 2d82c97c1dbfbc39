"""Edit files for a new endpoint, and revert the edits.

The record of an unfinished move has each edit, and the services that still need a restart.
"""

import re
from typing import List

from scaler.host.change.kept_files import KeptFiles
from scaler.host.common import RECORDS, Json
from scaler.host.read.endpoint import MOVE


def _replace_texts(kept: KeptFiles, edits: List[Json]) -> None:
    def replace(path: str, text: str) -> str:
        for each in edits:
            parts = re.split(re.escape(each["old"]) + r"(?![\w.:])", text)
            if each["path"] == path and parts[1:]:
                text = each["new"].join(parts)
                kept.add_restarts(each["restarts"])
        return text

    kept.edit([each["path"] for each in edits], replace)


def edit(run: str, edits: List[Json], records: str = RECORDS) -> Json:
    """Replace the ``old`` text of each edit by its ``new`` text, and record the edits for a rollback."""
    kept = KeptFiles(MOVE, records)
    for each in edits:
        kept.add_edit(dict(each, run=run))
    _replace_texts(kept, edits)
    return {}


def revert(runs: List[str], kind: str, records: str = RECORDS) -> Json:
    """Revert the edits of one ``kind`` that ``runs`` have made."""
    kept = KeptFiles(MOVE, records)
    edits = [each for each in kept.edits_of(runs) if each["kind"] == kind]
    if edits:
        _replace_texts(kept, [dict(each, old=each["new"], new=each["old"]) for each in reversed(edits)])
    kept.forget_edits(edits)
    return {}


def clear_pending(records: str = RECORDS) -> Json:
    """Record that all services use their present files."""
    KeptFiles(MOVE, records).forget_restarts()
    return {}


def forget(records: str = RECORDS) -> Json:
    """Delete the edits of all runs from the record."""
    kept = KeptFiles(MOVE, records)
    kept.forget_edits(kept.edits_of(None))
    return {}
