"""Leave out the slow tests, except those that are closest to the change and fit into a budget."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest

from scaler.errors import ScalerError
from scripts.check import changes, durations

if TYPE_CHECKING:
    from pathlib import Path

_ON_HOSTS_OR_CLOUDS = re.compile(r"(?m)^pytestmark = \[?\s*pytest\.mark\.(cloud|lab|long)")


class Selection:
    """A test without recorded seconds counts as quick, so a new one always runs."""

    def __init__(self, changed: list[Path], budget: float) -> None:
        self._changed, self._slow = changed, durations.read()
        self._close = changes.closeness(self._slow, changed)
        self._chosen: set[str] = set()
        for function in sorted(self._close, key=lambda each: (-self._close[each], self._slow[each], each)):
            if self._slow[function] <= budget:
                budget -= self._slow[function]
                self._chosen.add(function)

    def pytest_ignore_collect(self, collection_path: Path, config: pytest.Config) -> bool | None:
        """Import a file for hosts or clouds only if it changed or has a chosen test: an SDK takes seconds."""
        if not (collection_path.match("test_*.py") and _ON_HOSTS_OR_CLOUDS.search(collection_path.read_text("utf-8"))):
            return None
        file = collection_path.relative_to(config.rootpath)
        return file not in self._changed and not any(function.startswith(f"{file}::") for function in self._chosen)

    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        """Keep the quick and the chosen tests."""
        left_out = self._slow.keys() - self._chosen
        items[:] = [item for item in items if durations.function_of(item.nodeid) not in left_out]

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        """Say what was left out."""
        terminalreporter.section("left to make test and make test-system")
        groups = {
            "may concern the change (a larger BUDGET runs them)": self._close.keys() - self._chosen,
            "are about other subjects": self._slow.keys() - self._close.keys(),
        }
        for why, functions in groups.items():
            seconds = sum(self._slow[function] for function in functions)
            terminalreporter.line(f"{len(functions)} slow test functions of {seconds:.0f} s that {why}")
        terminalreporter.line("all tests on hosts or on a real API server, and those of unchanged clouds")
        terminalreporter.line(f"(files changed: {len(self._changed)}; slow functions selected: {len(self._chosen)})")


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the variables of ``make check``."""
    parser.addoption("--since", default="", help="the commit to compare with")
    parser.addoption("--budget", type=float, help="recorded seconds of slow tests")


def pytest_configure(config: pytest.Config) -> None:
    """Choose the slow tests."""
    try:
        changed = changes.changed_files(config.getoption("since"))
    except ScalerError as e:
        raise pytest.UsageError(f"SINCE must name a commit: {e.message}") from e
    config.pluginmanager.register(Selection(changed, config.getoption("budget")))
