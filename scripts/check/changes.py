"""Which files have changed, and how closely a test concerns them."""

from __future__ import annotations

import re
from collections import Counter
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.gateways.local.process import run

if TYPE_CHECKING:
    from collections.abc import Collection

_OF_ALL_TESTS = ("pyproject.toml", "requirements.txt", "conftest.py")


def changed_files(since: str) -> list[Path]:
    """Return the files that differ from the commit ``since``; without it the uncommitted ones, or the last commit's."""

    def git(*argv: str) -> list[Path]:
        return [Path(name) for name in run(["git", *argv], check=bool(since)).out.split("\0") if name]

    diff = ("diff", "-z", "--name-only", "--end-of-options")
    found = git(*diff, since or "HEAD", "--") + git("ls-files", "-z", "--others", "--exclude-standard")
    return found if found or since else git(*diff, "HEAD~", "--")


def closeness(functions: Collection[str], changed: Collection[Path]) -> dict[str, float]:
    """Return a score for each test function that concerns the ``changed`` files.

    Its file may have changed or import one of them, and its path and name may have words of their paths.
    A clue that fits fewer tests counts more.
    """
    wanted = {clue for path in changed if path.suffix != ".md" for clue in _clues_of_change(path)}
    clues = {function: wanted & _clues_of_test(function) for function in functions}
    counts = Counter(clue for each in clues.values() for clue in each)
    return {function: sum(counts[clue] ** -0.5 for clue in sorted(each)) for function, each in clues.items() if each}


def _clues_of_change(path: Path) -> set[str]:
    parts = path.with_suffix("").parts
    if path.name.startswith("test_"):
        return {str(path)}
    if path.name in _OF_ALL_TESTS:
        return {path.name}
    # What runs on hosts is tested in tests/golden.
    words = _words(" ".join(parts[1:])) | (_words("golden") if parts[0] in {"playbooks", "templates"} else set())
    return {".".join(parts).removesuffix(".__init__"), *words}


def _clues_of_test(function: str) -> set[str]:
    file = function.partition("::")[0]
    return {file, *_OF_ALL_TESTS, *imports_of(Path(file)), *_words(function)}


def _words(text: str) -> set[str]:
    """Return the beginning of each word, so that ``removal`` matches ``removed``."""
    return {word.removesuffix("s")[:5] for word in re.findall(r"[a-z]{2,}", text)} - {"test", "unit"}


@cache
def imports_of(file: Path) -> set[str]:
    """Return the dotted names that a file imports at its top level; none if it does not exist."""
    text = file.read_text(encoding="utf-8") if file.exists() else ""
    statements = re.findall(r"(?m)^from (\S+) import (\([^)]*|.*)", text)
    names = {f"{module}.{name}" for module, names in statements for name in re.findall(r"\w+", names)}
    return names | {module for module, _ in statements} | set(re.findall(r"(?m)^import (\S+)", text))
