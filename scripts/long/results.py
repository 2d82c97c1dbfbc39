"""The result of each long test, in a directory for each commit."""

from __future__ import annotations

import hashlib
import json
from typing import TYPE_CHECKING, NamedTuple

from scaler.gateways.local.files import write_atomically

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path


class Result(NamedTuple):
    """The outcome of a test in pytest's words, and the time that it took with its fixtures."""

    outcome: str = "not run"
    seconds: float = 0
    commit: str = ""

    @property
    def failed(self) -> bool:
        """Return whether the test or one of its fixtures failed."""
        return self.outcome == "failed"

    @property
    def done(self) -> bool:
        """Return whether the test need not run again."""
        return self.outcome in {"passed", "skipped"}


def save(directory: Path, nodeid: str, result: Result) -> None:
    """Remember the result of a test in the directory of a commit."""
    content = {"test": nodeid, "outcome": result.outcome, "seconds": result.seconds}
    write_atomically(_path(directory, nodeid), json.dumps(content).encode())


def latest(directories: Iterable[Path], nodeid: str) -> Result:
    """Return the result of a test in the first of ``directories`` that has one."""
    for directory in directories:
        if (path := _path(directory, nodeid)).exists():
            content = json.loads(path.read_text(encoding="utf-8"))
            return Result(content["outcome"], content["seconds"], directory.name)
    return Result()


def _path(directory: Path, nodeid: str) -> Path:
    return directory / f"{hashlib.sha256(nodeid.encode()).hexdigest()[:16]}.json"
