"""What a host finds when it resolves names and opens connections."""

from __future__ import annotations

from scaler.model.base import Value


class Connection(Value):
    """A TCP connection from a host; ``error`` is empty after a success, and ``addresses`` if ``host`` has none."""

    host: str
    port: int
    addresses: tuple[str, ...] = ()
    error: str = ""
