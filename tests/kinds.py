"""Which tests are quick by their kind, and so belong to ``make test``. No recorded time decides that.

A quick test runs on fakes, and needs nothing of the machine. The markers ``quick`` and ``system`` overrule the kind.
"""

from __future__ import annotations

import re
from functools import cache
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from pathlib import Path

# The last one runs the code for hosts on this machine.
_SYSTEM_DIRECTORIES = ("tests/lab", "tests/contract", "tests/unit/host")
# A file with one of these starts servers, starts programs, or runs whole commands.
_SYSTEM_IMPORTS = (
    "tests.servers",
    "tests.pythons",
    "subprocess",
    "scaler.clients.local.process.run",
    "scaler.cli.main",
)
_SYSTEM_MARKERS = {"system", "ansible", "api_server", "cloud", "lab", "long", "sampled", "skipif"}


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Let ``make test`` import no file without a quick test: an SDK takes seconds."""
    if config.getoption("markexpr") != "quick" or not collection_path.match("test_*.py"):
        return None
    return not may_have_quick_tests(collection_path, config.rootpath)


def may_have_quick_tests(file: Path, root: Path) -> bool:
    """Return whether ``file`` is quick by its kind, or marks a test as quick."""
    return not _is_system_file(file, root) or "mark.quick" in file.read_text("utf-8")


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item], config: pytest.Config) -> None:
    """Mark the quick tests."""
    for item in items:
        markers = {marker.name for marker in item.iter_markers()}
        if markers.isdisjoint(_SYSTEM_MARKERS) and not _is_system_file(item.path, config.rootpath):
            item.add_marker("quick")


@cache
def _is_system_file(file: Path, root: Path) -> bool:
    """Return whether ``file``, or a helper that it imports, is for system tests."""
    if any(file.is_relative_to(root / directory) for directory in _SYSTEM_DIRECTORIES):
        return True
    for name in _imports_of(file):
        if name.startswith(_SYSTEM_IMPORTS):
            return True
        is_helper = name.startswith("tests.") and not name.startswith("tests.fakes")
        if is_helper and _is_system_file(root / f"{name.replace('.', '/')}.py", root):
            return True
    return False


def _imports_of(file: Path) -> set[str]:
    """Return the dotted names that a file imports at its top level; none if it does not exist."""
    text = file.read_text(encoding="utf-8") if file.exists() else ""
    statements = re.findall(r"(?m)^from (\S+) import (\([^)]*|.*)", text)
    names = {f"{module}.{name}" for module, names in statements for name in re.findall(r"\w+", names)}
    return names | {module for module, _ in statements} | set(re.findall(r"(?m)^import (\S+)", text))
