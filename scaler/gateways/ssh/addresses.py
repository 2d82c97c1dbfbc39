"""Read the addresses of a host and their interfaces from the JSON output of ``ip``."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from scaler.errors import ScalerError

if TYPE_CHECKING:
    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Host


def interfaces(ssh: Ssh, host: Host) -> dict[str, str]:
    """Return the interface of each address that ``host`` has."""
    result = ssh.run(host, ["ip", "-json", "address", "show"])
    if result.status != 0:
        raise ScalerError(f"{host.name}: ip does not list its addresses: {result.err.strip()}")
    return {
        address["local"]: interface["ifname"]
        for interface in json.loads(result.out)
        for address in interface.get("addr_info", ())
        if "local" in address
    }


def interface_of(ssh: Ssh, host: Host, address: str) -> str:
    """Return the interface that has ``address``; raises ScalerError if none has."""
    found = interfaces(ssh, host).get(address)
    if found is None:
        raise ScalerError(f"{host.name}: no interface has {address}", hint="correct its node_ip or ansible_host")
    return found
