"""Where the examples of the releases are, and how they are compared with what scaler has read."""

from __future__ import annotations

from pathlib import Path
from typing import Any

RELEASES = Path(__file__).parent


def contains(whole: Any, part: Any) -> bool:
    """Return whether ``whole`` has each key of ``part`` with its value."""
    if isinstance(part, dict):
        return all(key in whole and contains(whole[key], value) for key, value in part.items())
    if isinstance(part, list):
        return len(whole) == len(part) and all(map(contains, whole, part, strict=True))
    return bool(whole == part)
