"""Find the parts that the changes since a commit concern. When in doubt, a file concerns a part."""

from __future__ import annotations

from functools import cache, cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from scripts.check import changed_files
from scripts.long import features, imports, results

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scripts.long.parts import Part

_SUITE = "long"
_TESTS = Path("tests")
_DOCS = {"docs", "contributing"}


class Changes:
    """How the checkout differs from the commit ``since`` and from later ones; without it, no part is unchanged."""

    def __init__(self, since: str, parts: Sequence[Part]) -> None:
        commits = results.commits_since(since) if since else []
        (self._own_directory,) = results.directories_since("HEAD", _SUITE)
        self._concerns = Concerns()
        self._parts = {part.name: part for part in parts}
        self._since_first = changed_files(commits[-1]) if since else None
        # The files that have changed since each commit with results, by the directory of these.
        self._since_results: dict[Path, list[Path]] = {}
        for commit in commits:
            if (directory := results.directory_of(commit, _SUITE)).is_dir():
                self._since_results[directory] = changed_files(commit)

    @property
    def directories(self) -> list[Path]:
        """The directories of all results, the newest first."""
        return [self._own_directory, *self._since_results]

    def is_unchanged(self, name: str) -> bool:
        """Return whether the part ``name`` need not run."""
        return self._since_first is not None and not self._concerns.any_of(self._since_first, self._parts[name])

    def directories_of(self, name: str) -> list[Path]:
        """Return the directories of the results that still hold for the part ``name``; the first gets the new ones."""
        directories = [self._own_directory]
        for directory, changed in self._since_results.items():
            if not self._concerns.any_of(changed, self._parts[name]):
                directories.append(directory)
        return directories


class Concerns:
    """Decides which files can change the results of a part; it reads the imports of each file once."""

    def __init__(self) -> None:
        self._imported_by = cache(_imported_by)
        self._used_by = cache(self._find_used_by)

    def any_of(self, files: Iterable[Path], part: Part) -> bool:
        """Return whether one of ``files`` concerns ``part``."""
        return any(self._concerns(file, part) for file in files)

    def _concerns(self, file: Path, part: Part) -> bool:
        if file.parts[0] in _DOCS or file.suffix == ".md":
            return part.name in features.PAGES.get(str(file), "").split()
        if feature := features.containing(file):
            return feature in self._used_by(part)
        if not file.is_relative_to(_TESTS) or file in self._used_by(part):
            return True
        # No test imports data, scripts or a deleted helper, so any part may use them.
        return not (file.match("test_*.py") or file in self._used_by_any_test)

    def _find_used_by(self, part: Part) -> set[Path]:
        """Return the files and the features that ``part`` runs."""
        conftests = [folder / "conftest.py" for file in part.files for folder in file.parents]
        return self._with_imports([*part.files, *conftests, *features.of_part(part.name)])

    @cached_property
    def _used_by_any_test(self) -> set[Path]:
        return self._with_imports([*_TESTS.rglob("test_*.py"), *_TESTS.rglob("conftest.py")])

    def _with_imports(self, paths: Iterable[Path]) -> set[Path]:
        """Return ``paths`` with all that they import, directly or not."""
        found = set(paths)
        waiting = list(found)
        while waiting:
            new = self._imported_by(waiting.pop()) - found
            found |= new
            waiting += new
        return found


def _imported_by(path: Path) -> set[Path]:
    """Return what a file or a feature imports; the folder of a feature stands for its files."""
    if any(map(path.is_relative_to, features.DISPATCHERS)):
        return set()
    files = path.rglob("*.py") if path.is_dir() else [path]
    return {features.containing(imported) or imported for file in files for imported in imports.of_file(file)}
