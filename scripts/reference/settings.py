"""The blocks about the variables of inventories and the keys of jobs."""

from scripts.reference import jobs, variables


def blocks() -> dict[str, str]:
    """Return the blocks by name."""
    return variables.blocks() | jobs.blocks()
