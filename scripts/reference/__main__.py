"""Rewrite the reference pages that differ from the code."""

from scripts.reference import pages

for path, text in pages.outdated().items():
    path.write_text(text, encoding="utf-8")
