"""The recorded seconds of the slow tests. As a plugin, this module records them again: ``make durations``."""

from __future__ import annotations

import json
from collections import defaultdict
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.gateways.local.files import write_atomically

if TYPE_CHECKING:
    import pytest

FILE = Path("tests/durations.json")
# A quick function takes less than this for each of its cases, and for all of them.
QUICK_CASE, QUICK_FUNCTION = 0.06, 1.5

_cases: dict[str, list[float]] = defaultdict(list)


def function_of(nodeid: str) -> str:
    """Return the ID of a test without its parameters."""
    return nodeid.partition("[")[0]


def read() -> dict[str, float]:
    """Return the seconds of each slow function, for all of its cases."""
    files = json.loads(FILE.read_text(encoding="utf-8"))
    return {f"{file}::{name}": seconds for file, functions in files.items() for name, seconds in functions.items()}


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    """Count the setup, the call or the teardown of a test."""
    cases = _cases[function_of(report.nodeid)]
    if report.when == "setup":
        cases.append(0)
    cases[-1] += report.duration


def pytest_sessionfinish(session: pytest.Session, exitstatus: int) -> None:
    """Write the file if all tests have passed."""
    if exitstatus or hasattr(session.config, "workerinput"):
        return
    files: dict[str, dict[str, float]] = defaultdict(dict)
    for function, cases in _cases.items():
        if sum(cases) >= min(QUICK_CASE * len(cases), QUICK_FUNCTION):
            file, _, name = function.partition("::")
            files[file][name] = round(sum(cases), 1)
    write_atomically(FILE, f"{json.dumps(files, indent=1, sort_keys=True)}\n".encode())
