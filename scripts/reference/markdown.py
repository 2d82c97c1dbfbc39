"""Write Markdown."""

import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

_LITERAL = re.compile(r"(?<!\S)(--[a-z-]+|\$\w+|[\w~.]*[/_][\w/.=-]*\w)")


def from_text(text: str) -> str:
    """Return a text for the terminal with its options, variables and paths as code spans."""
    return _LITERAL.sub(r"`\1`", text)


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a table; empty without rows."""
    first, *body = ("| " + " | ".join(cell.replace("|", r"\|") for cell in row) + " |" for row in (head, *rows))
    return "\n".join([first, "|---" * len(head) + "|", *body]) if body else ""


def code(names: Iterable[str]) -> str:
    """Return ``names`` as code spans, separated by commas."""
    return ", ".join(f"`{name}`" for name in names)
