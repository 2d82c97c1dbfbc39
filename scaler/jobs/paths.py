"""Types for paths on this machine in scaler's configuration files."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Annotated

from pydantic import AfterValidator


def _absolute(path: Path) -> Path:
    if not path.is_absolute():
        raise ValueError("is not an absolute path")
    return path


def _plain(path: Path) -> Path:
    if not re.fullmatch(r"[-._/+@A-Za-z0-9]+", str(path)):
        raise ValueError("has characters that are not allowed in a unit file")
    return path


AbsolutePath = Annotated[Path, AfterValidator(_absolute)]
"""An absolute path, which does not depend on the working directory of a job."""

UnitPath = Annotated[AbsolutePath, AfterValidator(_plain)]
"""An absolute path that needs no quoting in a systemd unit file."""
