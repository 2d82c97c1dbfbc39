"""Read a host from the command line: an address and the options for its connection."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host


def host_by_address(
    hosts: Sequence[str], *, name: str, user: str, port: int | None, key: Path | None, node_ip: str = ""
) -> Host | None:
    """Return the host that an address and its options describe; None if ``hosts`` are names in the inventory."""
    # main imports every module here, and --help must be fast.
    from scaler.gateways.inventory.hosts import validated
    from scaler.model.names import canonical, is_address

    if not name and not any(map(is_address, hosts)):
        if node_ip:
            raise InputError("--node-ip goes with --name", hint="for a host of the inventory, set its node_ip there")
        return None
    if len(hosts) > 1:
        raise InputError("one address at a time", hint="put several hosts under 'standby' in the inventory, name them")
    if not name:
        raise InputError(f"{hosts[0]} is an address, the node needs a name", hint="use --name NAME")
    if key is not None and not key.expanduser().is_file():
        raise InputError(f"--key {key}: no such file")
    path = key.expanduser().resolve() if key else None
    given = {"address": hosts[0], "user": user or None, "port": port, "key": path}
    # The inventory supplies the fields that are not set.
    connection = {field: value for field, value in given.items() if value is not None}
    fields = {"name": canonical(name), "connection": connection, "node_ip": node_ip or None}
    return validated("the command line", fields, {"address": "HOST", "node_ip": "--node-ip"})
