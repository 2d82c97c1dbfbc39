"""Turn docstrings and comments into text for the manual."""

from scripts.reference.markdown import from_text


def as_markdown(text: str) -> str:
    """Return ``text`` in one line, with its literals, options, variables and paths as code spans."""
    parts = " ".join(text.split()).split("``")
    return "".join(f"`{part}`" if number % 2 else from_text(part) for number, part in enumerate(parts))
