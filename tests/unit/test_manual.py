"""The manual is short, has no history, and belongs to this version."""

from __future__ import annotations

import re
from pathlib import Path

from scaler import __version__

ROOT = Path(__file__).parents[2]
PAGES = [ROOT / "CHANGELOG.md", *sorted((ROOT / "docs").rglob("*.md"))]
# Not a part of a longer name, such as the ID of a run.
HASH = re.compile(r"(?<![\w=-])(?=\d*[a-f])(?=[a-f]*\d)[0-9a-f]{7,8}(?![\w-])")


def test_it_names_no_commit() -> None:
    texts = {page.name: re.sub(r"(?s)```.*?```", "", page.read_text("utf-8")) for page in (ROOT / "README.md", *PAGES)}
    assert [(name, found) for name, text in texts.items() for found in HASH.findall(text)] == []


def test_the_changelog_begins_with_this_version() -> None:
    versions = re.findall(r"(?m)^## (\d.*)", (ROOT / "CHANGELOG.md").read_text(encoding="utf-8"))
    assert versions[0] == __version__


def test_each_link_of_the_pages_outside_the_manual_has_its_file() -> None:
    """Sphinx checks those of the manual."""
    pages = [*ROOT.glob("*.md"), *ROOT.glob("contributing/*.md")]
    link = re.compile(r"\]\(([^)#:]+)[)#]")
    targets = [page.parent / path for page in pages for path in link.findall(page.read_text("utf-8"))]
    assert targets
    assert [target for target in targets if not target.exists()] == []
