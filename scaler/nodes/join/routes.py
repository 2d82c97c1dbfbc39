"""Read the routes of a running node that do not belong to the pod network."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Collection

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host

_POD_ROUTE = re.compile(r" dev (cni|cbr|veth|kube-|cali|tunl|vxlan|wireguard|flannel|cilium|lxc|weave)| proto bird\b")


def site_routes(ssh: Ssh, host: Host, node_addresses: Collection[str]) -> set[str]:
    """Return the destinations of the IPv4 and IPv6 routes that use neither a node as gateway nor a pod interface."""
    lines = ssh.run(host, ["ip", "route", "show", "table", "all"], timeout=10).out.splitlines()
    return {
        line.split()[0]
        for line in filter(str.strip, lines)
        if not (_POD_ROUTE.search(line) or any(hop in node_addresses for hop in re.findall(r" via (\S+)", line)))
    }
