"""The table of parts and minutes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scripts.long import results
from scripts.long.parts import name_of

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scripts.long.parts import Part


def outcome(part: Part, directories: Sequence[Path]) -> str:
    """Return "passed", or the files of ``part`` that failed or have not run."""
    found = {name_of(file): results.latest(directories, file) for file in part.files}
    groups = {
        "failed": [name for name, each in found.items() if each and each[1].failed],
        "not run": [name for name, each in found.items() if not each],
    }
    words = [
        word if len(names) == len(found) else f"{word}: {' '.join(names)}" for word, names in groups.items() if names
    ]
    return "; ".join(words) or "passed"


def render(parts: Sequence[Part], directories: Sequence[Path]) -> str:
    """Return the latest results of ``parts`` in ``directories``, as a table in Markdown."""
    rows: list[tuple[str, ...]] = [("part", "tests passed", "skipped", "minutes", "commit", "result")]
    for part in parts:
        found = [each for file in part.files if (each := results.latest(directories, file))]
        figures = (
            str(sum(result.passed for _, result in found)),
            str(sum(result.skipped for _, result in found)),
            f"{sum(result.seconds for _, result in found) / 60:.1f}",
            " ".join(sorted({commit[:8] for commit, _ in found})),
        )
        rows.append((part.name, *(figure if found else "" for figure in figures), outcome(part, directories)))
    widths = [*(max(len(row[column]) for row in rows) for column in range(5)), len("result")]
    lines = [" | ".join(map(str.ljust, row, widths)) for row in rows]
    lines.insert(1, " | ".join("-" * width for width in widths))
    return "\n".join(f"| {line} |" for line in lines)
