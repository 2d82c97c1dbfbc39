"""What a host finds when it resolves names and opens connections."""

from __future__ import annotations

from scaler.model.base import Value


class TcpConnection(Value):
    """A TCP connection from a host; ``error`` is empty after a success, and ``addresses`` if ``host`` has none."""

    host: str
    port: int
    addresses: tuple[str, ...] = ()
    error: str = ""


class NameServerRecords(Value):
    """The ``records`` of each name by server: its addresses, and the types of others, like SOA.

    A name that a server denies has no records. One that it refuses, or does not answer in time, is left out.
    """

    records: dict[str, dict[str, tuple[str, ...]]]

    def of(self, name: str) -> set[str]:
        """Return the records that any of the servers has for ``name``."""
        return {record for by_name in self.records.values() for record in by_name.get(name, ())}
