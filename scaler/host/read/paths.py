"""Read single files and directories."""

import os
from typing import Dict, List


def read_text(path: str) -> Dict[str, str]:
    """Return a file as Latin-1; empty if it does not exist."""
    if not os.path.exists(path):
        return {"text": ""}
    with open(path, "rb") as file:
        return {"text": file.read().decode("latin-1")}


def read_occupied(paths: List[str]) -> Dict[str, List[str]]:
    """Return the ``paths`` that are files, or directories with something in them."""
    return {"paths": list(filter(_is_occupied, paths))}


def _is_occupied(path: str) -> bool:
    try:
        return bool(os.listdir(path))
    except OSError:
        return os.path.lexists(path)
