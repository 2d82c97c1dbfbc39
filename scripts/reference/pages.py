"""Put each generated block between its marks, <!-- NAME begin --> and <!-- NAME end -->."""

import re
from collections import Counter
from pathlib import Path

from scripts.reference import catalogs, commands, joins, results, settings

DOCS = Path(__file__).parents[2] / "docs"
REFERENCE = DOCS / "reference"
CONTRIBUTING = Path(__file__).parents[2] / "contributing"
# A block has no other mark inside, so a lost mark never makes written text part of a block.
_BLOCK = re.compile(r"<!-- ([^\n>]+) begin -->(?:(?!<!--).)*<!-- \1 end -->", re.DOTALL)


def outdated(directory: Path = DOCS) -> dict[Path, str]:
    """Return the new text of each page of the manual that differs from the code."""
    return _outdated(directory, commands.blocks() | catalogs.blocks() | results.blocks() | settings.blocks())


def outdated_for_contributors() -> dict[Path, str]:
    """Return the new text of each page for contributors that differs from the code."""
    return _outdated(CONTRIBUTING, joins.blocks())


def _outdated(directory: Path, blocks: dict[str, str]) -> dict[Path, str]:
    """Return the pages in ``directory`` that ``blocks`` change; exits unless each block is marked exactly once."""
    # make bench writes the blocks of its page.
    paths = sorted(path for path in directory.rglob("*.md") if path.name != "benchmarks.md")
    pages = {path: path.read_text(encoding="utf-8") for path in paths}
    marked = Counter(name for text in pages.values() for name in _BLOCK.findall(text))
    expected = Counter(blocks.keys())
    fixes = [f"add <!-- {name} begin --><!-- {name} end -->" for name in expected - marked]
    fixes += [f"delete the surplus block <!-- {name} begin -->" for name in marked - expected]
    if fixes:
        raise SystemExit(f"{directory}: {'; '.join(fixes)}; then run: make reference")

    def fill(match: re.Match[str]) -> str:
        return f"<!-- {match[1]} begin -->\n{blocks[match[1]].strip()}\n<!-- {match[1]} end -->"

    return {path: new for path, old in pages.items() if (new := _BLOCK.sub(fill, old)) != old}
