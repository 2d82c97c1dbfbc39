"""An installed scaler names the commit that it was built from."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from scaler import __version__

ROOT = Path(__file__).parents[2]


def output(directory: Path, *argv: str) -> str:
    return subprocess.check_output(argv, cwd=directory, text=True, timeout=120).strip()


def unpacked(source: Path, target: str) -> Path:
    output(source, sys.executable, "-m", "hatchling", "build", "-t", target, "-d", target)
    (archive,) = (source / target).iterdir()
    shutil.unpack_archive(archive, source / target, "zip" if target == "wheel" else "gztar")
    archive.unlink()
    return source / target


def version(directory: Path) -> str:
    return output(directory, sys.executable, "-c", "from scaler.cli.main import main; main()", "--version")


@pytest.mark.long
def test_a_wheel_has_the_commit_of_its_clone_and_not_that_of_a_repository_around_it(tmp_path: Path) -> None:
    clone = tmp_path / "clone"
    shutil.copytree(ROOT / "scaler", clone / "scaler", ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("pyproject.toml", "README.md", "CHANGELOG.md", "LICENSE"):
        shutil.copy(ROOT / name, clone)
    output(tmp_path, "git", "init")
    output(tmp_path, "git", "-c", "user.name=a", "-c", "user.email=a@example.com", "commit", "--allow-empty", "-m", "A")
    assert version(clone) == f"scaler {__version__}"

    (tmp_path / ".git").rename(clone / ".git")
    wanted = f"scaler {__version__} (commit {output(clone, 'git', 'rev-parse', 'HEAD')[:12]})"
    (sources,) = unpacked(clone, "sdist").iterdir()
    assert [version(unpacked(each, "wheel")) for each in (clone, sources)] == [wanted, wanted]
