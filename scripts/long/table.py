"""The table of parts and minutes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scripts.long import results
from scripts.long.parts import name_of

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scripts.long.selection import LongTest, PartTests


def outcome(tests: Sequence[LongTest], directories: Sequence[Path]) -> str:
    """Return "passed", or the files of those ``tests`` that failed or have not run."""
    found = [(name_of(test.file), results.latest(directories, test.nodeid).outcome) for test in tests]
    groups = {word: [name for name, each in found if each == word] for word in ("failed", "not run")}
    words = [
        word if len(names) == len(found) else f"{word}: {' '.join(sorted(set(names)))}"
        for word, names in groups.items()
        if names
    ]
    return "; ".join(words) or "passed"


def _result(part: PartTests) -> str:
    """Return the outcome of a part; an unchanged one shows only its failures."""
    if not part.unchanged:
        return outcome(part.tests, part.directories)
    failed = [test for test in part.tests if results.latest(part.directories, test.nodeid).failed]
    return "unchanged; failed before" if failed else "unchanged"


def render(parts: Sequence[PartTests]) -> str:
    """Return the latest results of ``parts``, as a table in Markdown."""
    rows: list[tuple[str, ...]] = [("part", "tests passed", "skipped", "minutes", "commit", "result")]
    for part in parts:
        found = [each for test in part.tests if (each := results.latest(part.directories, test.nodeid)).seconds]
        figures = (
            str(sum(result.outcome == "passed" for result in found)),
            str(sum(result.outcome == "skipped" for result in found)),
            f"{sum(result.seconds for result in found) / 60:.1f}",
            " ".join(sorted({result.commit[:8] for result in found})),
        )
        rows.append((part.name, *(figure if found else "" for figure in figures), _result(part)))
    widths = [*(max(len(row[column]) for row in rows) for column in range(5)), len("result")]
    lines = [" | ".join(map(str.ljust, row, widths, strict=True)) for row in rows]
    lines.insert(1, " | ".join("-" * width for width in widths))
    return "\n".join(f"| {line} |" for line in lines)
