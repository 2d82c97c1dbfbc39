"""The blocks about exit codes, JSON and checks."""


def blocks() -> dict[str, str]:
    """Return the blocks by name."""
    return {}
