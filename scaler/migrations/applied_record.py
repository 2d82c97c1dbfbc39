"""Migrate the record of what was applied last from version 1, which had a digest for each setting."""

from __future__ import annotations

import json
from typing import Any


def from_version_1(content: bytes) -> str:
    """Return the record in version 2; raises ValueError if it is damaged."""
    try:
        return json.dumps(_convert(json.loads(content)))
    except (AttributeError, KeyError, TypeError) as e:
        raise ValueError(e) from e


def _convert(record: dict[str, Any]) -> dict[str, Any]:
    current = [*record.get("inventories", [])[-1:], *record.get("joins", [])]
    converted = record | {"inventories": [_convert_inventory(each) for each in current], "has_last_run_ended": True}
    for inventory in current:
        if inventory["origin"].get("commit") and inventory.get("uncommitted"):
            # Without a digest of the files, the commit that has these edits cannot be found.
            converted |= {"inventories": [], "has_gap": True}
        if inventory.get("unordered"):
            converted["overruled_at"] = inventory["at"]
    return converted


def _convert_inventory(inventory: dict[str, Any]) -> dict[str, Any]:
    origin = inventory["origin"]
    return {
        "run": inventory.get("run", ""),
        "operator": inventory["operator"],
        "digest": "unknown",
        "directory": origin.get("machine_digest", "") + origin["path_digest"],
        "commit": origin.get("commit", ""),
        "written": inventory["at"],
    }
