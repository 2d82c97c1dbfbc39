"""The way to a host: each SSH server with its login, and the server before it."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.model.endpoints import join_host_port, split_host_port

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Connection


SSH_PORT = 22


class Hop(NamedTuple):
    """A login to an SSH server; ``via`` is the jump host through which it is reached."""

    address: str
    port: int
    user: str
    key: Path | None = None
    via: Hop | None = None

    @property
    def is_direct(self) -> bool:
        """Whether this machine opens the TCP connection to the server itself."""
        return self.via is None

    def __str__(self) -> str:
        """Return the login as messages show it."""
        return f"{self.user}@{join_host_port(self.address, self.port)}"


def hop_of(connection: Connection) -> Hop:
    """Return the last hop of ``connection``, which is the host itself."""
    via = Hop(*split_host_port(connection.jump), connection.jump_user, connection.key) if connection.jump else None
    return Hop(connection.address, connection.port, connection.user, connection.key, via)
