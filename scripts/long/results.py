"""The result of each file of long tests, by commit; as a plugin of pytest, this module records them."""

from __future__ import annotations

import json
from collections import Counter
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.gateways.local.files import write_atomically
from scripts.long.parts import name_of

if TYPE_CHECKING:
    from collections.abc import Iterable

    import pytest


@dataclass
class Result:
    """The numbers of a file's tests by their outcome, and the time that they took with their fixtures."""

    passed: int = 0
    failed: int = 0
    skipped: int = 0
    seconds: float = 0


def path_of(directory: Path, file: Path) -> Path:
    """Return the path of the result of ``file`` in the directory of a commit."""
    return directory / f"{name_of(file)}.json"


def latest(directories: Iterable[Path], file: Path) -> tuple[str, Result] | None:
    """Return the result of ``file`` in the first of ``directories`` that has one, with the name of that directory."""
    for directory in directories:
        if (path := path_of(directory, file)).exists():
            return directory.name, Result(**json.loads(path.read_text(encoding="utf-8")))
    return None


class Recorder:
    """Writes the result of a file after its last test, so that an interrupted part keeps its finished files."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._left: Counter[str] = Counter()
        self._results: dict[str, Result] = {}

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        """Count the tests of each file."""
        self._left.update(item.nodeid.partition("::")[0] for item in session.items)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Count the setup, the call or the teardown of a test."""
        result = self._results.setdefault(report.fspath, Result())
        result.seconds += report.duration
        result.passed += report.passed and report.when == "call"
        result.failed += report.failed
        result.skipped += report.skipped
        if report.failed:
            # pytest prints the cause only when the part ends, which may be an hour later.
            print(f"\n{report.longreprtext}", flush=True)  # noqa: T201
        self._left[report.fspath] -= report.when == "teardown"
        if not self._left[report.fspath]:
            path = path_of(self._directory, Path(report.fspath))
            write_atomically(path, json.dumps(asdict(result)).encode())


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the option with the directory of the results."""
    parser.addoption("--long-results", type=Path)


def pytest_configure(config: pytest.Config) -> None:
    """Record the results."""
    config.pluginmanager.register(Recorder(config.getoption("long_results")))
