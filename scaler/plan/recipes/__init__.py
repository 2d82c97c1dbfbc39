"""Build the plan of each change: one module for each change, which lists its steps in order."""


def only_if(condition: object, *steps: str) -> tuple[str, ...]:
    """Return ``steps`` if ``condition`` is true, else none."""
    return steps if condition else ()
