"""The half of ``make long`` that runs in pytest: it lists tests, or runs those of a list and saves their results."""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING, cast

import pytest

from scripts.long import results
from scripts.long.selection import LongTest

if TYPE_CHECKING:
    from collections.abc import Iterable

# Tests in these directories run no component of the store, unless they have one of these markers.
_ON_FAKES = ("tests/unit/", "tests/life/")
_WITH_PROGRAMS = {"lab", "api_server", "ansible"}


class Lister:
    """Writes the collected tests to a file."""

    def __init__(self, listing: Path) -> None:
        self._listing = listing

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        """Write them in the order in which they run."""
        self._listing.write_text(json.dumps([_describe(cast("pytest.Function", item)) for item in session.items]))


class Recorder:
    """Runs the tests that a file lists, and saves each result beside that file at once."""

    def __init__(self, listing: Path) -> None:
        self._listing = listing
        self._reports: list[pytest.TestReport] = []

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        """Keep only the listed tests."""
        listed = set(json.loads(self._listing.read_text()))
        items[:] = [item for item in items if item.nodeid in listed]

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Count the setup, the call or the teardown of a test."""
        self._reports.append(report)
        if report.failed:
            # pytest prints the cause only when the part ends, which may be an hour later.
            print(f"\n{report.longreprtext}", flush=True)  # noqa: T201
        if report.when == "teardown":
            worst = min((each.outcome for each in self._reports), key=["failed", "skipped", "passed"].index)
            seconds = sum(each.duration for each in self._reports)
            results.save(self._listing.parent, report.nodeid, results.Result(worst, seconds))
            self._reports.clear()


def _describe(item: pytest.Function) -> LongTest:
    file = item.nodeid.partition("::")[0]
    fixtures = item._fixtureinfo.name2fixturedefs  # noqa: SLF001 - pytest has no public way to a fixture's scope
    shared = [name for name, definitions in fixtures.items() if definitions[-1].scope in {"module", "class"}]
    sequence = f"{file} {_values(item, shared)}" if shared else item.nodeid
    needs_store = not file.startswith(_ON_FAKES) or any(each.name in _WITH_PROGRAMS for each in item.iter_markers())
    return LongTest(item.nodeid, bool(item.get_closest_marker("alone")), sequence, *_rotation(item, file), needs_store)


def _rotation(item: pytest.Function, file: str) -> tuple[str, str]:
    """Return the scenario of a test, and its variant."""
    marker = item.get_closest_marker("rotating")
    if marker and (variant := _values(item, marker.args)):
        return f"{file} {marker.args}", variant
    return "", ""


def _values(item: pytest.Function, names: Iterable[str]) -> str:
    parameters = item.callspec.params if hasattr(item, "callspec") else {}
    return " ".join(str(parameters[name]) for name in sorted(names) if name in parameters)


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the option with the list of tests."""
    parser.addoption("--listing", type=Path)


def pytest_configure(config: pytest.Config) -> None:
    """Write the list with ``--collect-only``, and run its tests otherwise."""
    plugin = Lister if config.getoption("collectonly") else Recorder
    config.pluginmanager.register(plugin(config.getoption("listing")))
