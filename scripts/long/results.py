"""The result of each long test or conformance test, in a directory for each commit."""

from __future__ import annotations

import hashlib
import json
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.local.files import write_atomically
from scaler.clients.local.places import cache_dir

if TYPE_CHECKING:
    from collections.abc import Iterable

_UNCOMMITTED = "modified"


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


def commits_since(since: str) -> list[str]:
    """Return the commits from HEAD back to ``since``."""
    first = _git("rev-parse", "--verify", "--end-of-options", f"{since}^{{commit}}")
    if _git("merge-base", first, "HEAD") != first:
        raise LookupError(f"{since} is not an ancestor of this commit")
    return [*_git("rev-list", "--ancestry-path", f"{first}..HEAD").split(), first]


def directory_of(commit: str, suite: str) -> Path:
    """Return the directory with the results of ``commit``."""
    return cache_dir() / suite / commit


def directories_since(since: str, suite: str) -> list[Path]:
    """Return the directories with the results that count; the first one gets the new results."""
    directories = [directory_of(commit, suite) for commit in commits_since(since)]
    if not _git("status", "--porcelain"):
        return [directories[0], *filter(Path.is_dir, directories[1:])]
    print("The checkout has uncommitted changes: results are not remembered.", flush=True)  # noqa: T201
    scratch = Path("cache", suite, _UNCOMMITTED).absolute()
    for stale in scratch.glob("*.json"):
        stale.unlink()
    return [scratch]


def _git(*argv: str) -> str:
    done = subprocess.run(["git", *argv], capture_output=True, text=True, check=False)
    if done.returncode:
        raise LookupError(f"git {' '.join(argv)} failed: {done.stderr.strip()}")
    return done.stdout.strip()


def _path(directory: Path, nodeid: str) -> Path:
    return directory / f"{hashlib.sha256(nodeid.encode()).hexdigest()[:16]}.json"
