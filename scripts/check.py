"""``make check``: run the quick tests of the folders that have changed."""

from __future__ import annotations

import argparse
import subprocess
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from scaler.clients.local.process import run
from scaler.errors import ScalerError
from tests.kinds import may_have_quick_tests

if TYPE_CHECKING:
    from collections.abc import Iterable

# The folder of tests that mirrors each top-level folder.
_MIRRORS = {
    "benchmarks": "tests/unit/benchmarks",
    "playbooks": "tests/golden",
    "scaler": "tests/unit",
    "scripts": "tests/unit/scripts",
    "templates": "tests/golden",
    "tests": "tests",
}
# Its own tests check the whole project, such as its structure and its manual.
_OTHERS = "tests/unit"


def changed_files(since: str) -> list[Path]:
    """Return the files that differ from the commit ``since``; without it the uncommitted ones, or the last commit's."""

    def git(*argv: str) -> list[Path]:
        return [Path(name) for name in run(["git", *argv], check=bool(since)).out.split("\0") if name]

    diff = ("diff", "-z", "--name-only", "--no-renames", "--end-of-options")
    found = git(*diff, since or "HEAD", "--") + git("ls-files", "-z", "--others", "--exclude-standard")
    return found if found or since else git(*diff, "HEAD~", "--")


def files_to_run(changed: Iterable[Path]) -> list[Path]:
    """Return the files of tests in the folders that mirror those of the ``changed`` files."""
    folders = {_folder_of_tests(path) for path in changed}
    files = sorted(file for folder in folders for file in folder.glob("test_*.py"))
    return [file for file in files if may_have_quick_tests(file.absolute(), Path.cwd())]


def _folder_of_tests(changed: Path) -> Path:
    """Return the mirror of a file's folder, or else the nearest folder above it that has tests."""
    top, *below = changed.parts
    mirror = Path(_MIRRORS.get(top, _OTHERS), *below)
    with_tests = (folder for folder in (mirror, *mirror.parents) if any(folder.glob("test_*.py")))
    return next(with_tests, Path(_OTHERS))


def main() -> int:
    """Return pytest's exit code; a folder without quick tests is no failure."""
    parser = argparse.ArgumentParser(prog="make check", description=__doc__)
    parser.add_argument("--since", default="", help="the commit to compare with")
    options, pytest_options = parser.parse_known_args()
    try:
        files = files_to_run(changed_files(options.since))
    except ScalerError as e:
        parser.error(f"SINCE must name a commit: {e.message}")
    if not files:
        return 0
    argv = [sys.executable, "-m", "pytest", *pytest_options, "-m", "quick", *map(str, files)]
    status = subprocess.run(argv, check=False).returncode
    return 0 if status == pytest.ExitCode.NO_TESTS_COLLECTED else status


if __name__ == "__main__":
    sys.exit(main())
