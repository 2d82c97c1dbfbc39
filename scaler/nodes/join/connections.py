"""Open TCP connections from a host, or query name servers there, with one read-only command."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.ssh import host_script
from scaler.model.base import Value
from scaler.model.connections import NameServerRecords, TcpConnection

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host

SECONDS = 2.0


class _Probed(Value):
    connections: tuple[TcpConnection, ...]


def probe(
    ssh: Ssh, host: Host, targets: Iterable[tuple[str, int]], seconds: float = SECONDS
) -> tuple[TcpConnection, ...]:
    """Connect from ``host`` to all ``targets``, each a name or an address with a port; the results have their order."""
    request = {"targets": list(targets), "seconds": seconds}
    failed = "its connections could not be tested"
    return host_script.read(ssh, host, "network.connections.probe", request, _Probed, failed=failed).connections


def query(ssh: Ssh, host: Host, servers: Iterable[str], names: Iterable[str], seconds: float) -> NameServerRecords:
    """Query each of the name ``servers`` for all ``names``, from ``host``."""
    request = {"servers": list(servers), "names": list(names), "seconds": seconds}
    failed = "its name servers could not be queried"
    return host_script.read(ssh, host, "network.name_servers.query", request, NameServerRecords, failed=failed)
