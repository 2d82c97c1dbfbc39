"""Write Markdown."""

from collections.abc import Iterable, Sequence


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a table; empty without rows."""
    first, *body = ("| " + " | ".join(cell.replace("|", r"\|") for cell in row) + " |" for row in (head, *rows))
    return "\n".join([first, "|---" * len(head) + "|", *body]) if body else ""


def code(names: Iterable[str]) -> str:
    """Return ``names`` as code spans, separated by commas."""
    return ", ".join(f"`{name}`" for name in names)
