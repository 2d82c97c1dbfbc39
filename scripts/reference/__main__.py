"""Rewrite the generated pages that differ from the code."""

from scripts.reference import pages

for path, text in (pages.outdated() | pages.outdated_for_contributors()).items():
    path.write_text(text, encoding="utf-8")
