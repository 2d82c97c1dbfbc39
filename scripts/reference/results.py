"""The blocks about exit codes, JSON and checks."""

from scripts.reference import error_kinds, json_keys, node_checks


def blocks() -> dict[str, str]:
    """Return the blocks by name."""
    return error_kinds.blocks() | json_keys.blocks() | node_checks.blocks()
