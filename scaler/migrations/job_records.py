"""Migrate the records of jobs in memory as they are read."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path


def read(path: Path) -> object:
    """Return the JSON of a record. 0.3.0 and 0.4.0 kept ``health.outdated_nodes`` in a file beside it."""
    record = json.loads(path.read_bytes())
    if isinstance(record, dict) and isinstance(record.get("health"), dict):
        with suppress(OSError, ValueError):
            record["health"]["outdated_nodes"] = int(path.with_suffix(".outdated").read_bytes())
    return record
