"""Read single files."""

import os
from typing import Dict


def read_text(path: str) -> Dict[str, str]:
    """Return a file as Latin-1; empty if it does not exist."""
    if not os.path.exists(path):
        return {"text": ""}
    with open(path, "rb") as file:
        return {"text": file.read().decode("latin-1")}
