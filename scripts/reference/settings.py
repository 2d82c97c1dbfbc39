"""The blocks about the variables of inventories and the keys of jobs."""


def blocks() -> dict[str, str]:
    """Return the blocks by name."""
    return {}
