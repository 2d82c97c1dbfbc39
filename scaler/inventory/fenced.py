"""Keep the addresses of the hosts that a restore has fenced, in a file beside the inventory."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.local import text
from scaler.clients.local.files import write_atomically
from scaler.errors import InputError
from scaler.model.inventory import Connection, Host
from scaler.model.names import canonical, node_address

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

    from scaler.model.inventory import Cluster

_HEADER = "# Hosts that scaler restore has fenced, as ADDRESS NAME. They may return with etcd's old data.\n"


def path_of(cluster: Cluster) -> Path:
    """Return the path of the file."""
    return cluster.directory / "fenced.txt"


def read(cluster: Cluster) -> dict[str, str]:
    """Return the names of the fenced hosts by address."""
    path = path_of(cluster)
    if not path.exists():
        return {}
    names = {}
    for number, line in enumerate(text.read(path).splitlines(), 1):
        if words := line.partition("#")[0].split():
            try:
                address, name = words
                names[node_address(address)] = host_at(canonical(name), address).name
            except ValueError:
                hint = "correct or delete the line"
                raise InputError(f"{path}:{number}: not an IP address and a host name", hint=hint) from None
    return names


def read_lost(cluster: Cluster) -> dict[str, str]:
    """Like ``read``, without the addresses that the control plane uses again."""
    in_use = {host.address for host in cluster.control_plane.values()}
    return {address: name for address, name in read(cluster).items() if address not in in_use}


def host_at(name: str, address: str) -> Host:
    """Return a host that the inventory does not have."""
    return Host(name=name, connection=Connection(address=address))


def write(cluster: Cluster, names: Mapping[str, str]) -> None:
    """Store the ``names`` of the fenced hosts by address."""
    if names != read(cluster):
        lines = "".join(f"{address} {name}\n" for address, name in names.items())
        write_atomically(path_of(cluster), (_HEADER + lines).encode())


def vrrp_peers(cluster: Cluster) -> list[str]:
    """Return the fenced addresses that may run Keepalived: without advertisements, they would take the VIP too."""
    masters = {host.name for host in cluster.masters}
    return list(read(cluster)) if any(host.name in masters for host in cluster.loadbalancers) else []
