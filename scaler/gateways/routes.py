"""Choose the address at which this machine reaches a server on a host that has two."""

from __future__ import annotations

import socket
from collections import Counter
from typing import TYPE_CHECKING

from scaler.gateways.timeouts import scaled
from scaler.model.endpoints import is_loopback

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.model.inventory import Host

_SECONDS = 1.0


class Routes:
    """Prefer a host's address in the cluster; use its address for SSH if this machine has no route to the former."""

    def __init__(self) -> None:
        self._others: dict[str, str] = {}
        self._chosen: dict[tuple[str, int], str] = {}

    def __bool__(self) -> bool:
        """Return whether any host has two addresses."""
        return bool(self._others)

    def add(self, hosts: Iterable[Host]) -> None:
        """Record the addresses for SSH of ``hosts``, except those that lead to a gateway and not to the host."""
        direct = {host.address: host.connection.address for host in hosts if host.connection.jump is None}
        users = Counter(direct.values())
        self._others |= {
            own: ssh for own, ssh in direct.items() if ssh != own and users[ssh] == 1 and not is_loopback(ssh)
        }

    def to(self, address: str, port: int) -> str:
        """Return the address to connect to for ``port`` of the host with ``address`` in the cluster."""
        if address not in self._others or (address, port) in self._chosen:
            return self._chosen.get((address, port), address)
        refused = []
        for candidate in (address, self._others[address]):
            try:
                socket.create_connection((candidate, port), timeout=scaled(_SECONDS)).close()
            except ConnectionRefusedError:
                # The host is reachable there, but its server may listen on the other address only, or start later.
                refused.append(candidate)
            except OSError:
                continue
            else:
                return self._chosen.setdefault((address, port), candidate)
        return next(iter(refused), address)
