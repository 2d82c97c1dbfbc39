"""The manual lists its pages, begins each how-to with an example, has no history, and agrees with the README."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from scaler import __version__

ROOT = Path(__file__).parents[2]
PAGES = [ROOT / "CHANGELOG.md", *sorted((ROOT / "docs").rglob("*.md"))]
HOW_TOS = sorted((ROOT / "docs" / "how-to").glob("*.md"))
README = (ROOT / "README.md").read_text("utf-8")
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


def test_the_first_page_links_each_other_one() -> None:
    """The toctrees are no links on a git host."""
    index = ROOT / "docs" / "index.md"
    table = index.read_text("utf-8").partition("## All pages")[2]
    linked = {index.parent / path for path in re.findall(r"\]\((.*?)\)", table)}
    assert linked == set(index.parent.rglob("*.md")) - {index}


def test_the_toctrees_name_only_pages_that_exist() -> None:
    docs = ROOT / "docs"
    trees = re.findall(r"```\{toctree\}\n(.*?)```", (docs / "index.md").read_text("utf-8"), re.DOTALL)
    pages = [line for tree in trees for line in tree.splitlines() if line and not line.startswith(":")]
    assert pages
    assert [page for page in pages if not (docs / f"{page}.md").exists()] == []


def test_the_figures_of_the_readme_are_those_of_the_benchmarks() -> None:
    figure = re.compile(r"\d[\d.,]*(?: s)? \([\d.,]+ to [\d.,]+\)")
    measured = figure.findall((ROOT / "docs" / "benchmarks.md").read_text("utf-8"))
    quoted = figure.findall(README)
    medians = {each.partition(" ")[0] for each in measured}
    totals = re.findall(r"\*\* of ([\d,]+)", README)
    assert quoted
    assert totals
    assert set(quoted) - set(measured) == set()
    assert set(totals) - medians == set()


@pytest.mark.parametrize("page", HOW_TOS, ids=lambda page: page.name)
def test_a_how_to_begins_with_a_command_and_its_output(page: Path) -> None:
    introduction, _, rest = page.read_text("utf-8").partition("```")
    assert "\n#" not in introduction, "put the example before the first section"
    sentence_ends = re.findall(r"[.?!]\s+(?=\S)|\S\s*\Z", introduction)
    assert len(sentence_ends) <= 2, "write at most two sentences before the example"

    example = rest.partition("```")[0].replace("\\\n", "")
    # The first line is the rest of the fence, which may name a language.
    lines = [line.strip() for line in example.splitlines()[1:]]
    assert lines, "add an example"
    assert lines[0].startswith("$ "), "begin the example with a command"
    output = [line for line in lines if line not in {"", "…"} and not line.startswith(("$ ", "#"))]
    assert output, "show the output of the command"
