"""Choose how this machine reaches a server: at one of the two addresses of its host, or through SSH."""

from __future__ import annotations

import socket
from collections import Counter
from typing import TYPE_CHECKING

from scaler.clients.ssh import JumpHostError, config
from scaler.clients.ssh.hops import hop_of
from scaler.clients.timeouts import scaled
from scaler.model.endpoints import is_loopback

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.clients.tunnel.choice import TunnelChoice
    from scaler.clients.tunnel.forwarding import Tunnel
    from scaler.clients.tunnel.probes import Handshake
    from scaler.model.inventory import Cluster, Host

_SECONDS = 1.0


class Routes:
    """Prefer a host's address in the cluster; use its address for SSH if this machine has no route to the former."""

    def __init__(self, choice: TunnelChoice | None = None) -> None:
        self.choice = choice
        self._others: dict[str, Host] = {}
        self._chosen: dict[tuple[str, int], str] = {}

    def __bool__(self) -> bool:
        """Return whether any host has two addresses."""
        return bool(self._others)

    def use(self, cluster: Cluster) -> None:
        """Record the hosts of ``cluster``, and let the tunnel forward from them."""
        self.add(cluster.hosts().values())
        if self.choice:
            self.choice.use(cluster)

    def add(self, hosts: Iterable[Host]) -> None:
        """Record the ``hosts`` with another address for SSH, unless that leads to a gateway and not to the host."""
        direct = {host.address: host for host in hosts if host.connection.jump is None}
        users = Counter(host.connection.address for host in direct.values())
        for address, host in direct.items():
            if host.connection.address != address and users[host.connection.address] == 1:
                self._others[address] = host

    def forget(self) -> None:
        """Read SSH configurations and choose each way again; for a process that outlives changes of the network."""
        config.forget()
        self._chosen = {}
        if self.choice:
            self.choice.forget()

    def tunnel_to(self, address: str, port: int, handshake: Handshake, seconds: float) -> Tunnel | None:
        """Return the SSH tunnel if the API server needs it; raises SilentServerError if no way leads there."""
        if self.choice and self.choice.needs_tunnel((address, port), handshake, seconds, self._second_address):
            return self.choice.tunnel
        return None

    def _second_address(self, address: str) -> str:
        """Return the host's address for SSH; empty if this machine cannot use it for other ports."""
        if address not in self._others:
            return ""
        try:
            hop = hop_of(self._others[address].connection)
        except JumpHostError:
            return ""
        return hop.address if hop.is_direct and hop.address != address and not is_loopback(hop.address) else ""

    def to(self, address: str, port: int) -> str:
        """Return the address to connect to for ``port`` of the host with ``address`` in the cluster."""
        second_address = self._second_address(address)
        if not second_address or (address, port) in self._chosen:
            return self._chosen.get((address, port), address)
        refused = []
        for candidate in (address, second_address):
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
