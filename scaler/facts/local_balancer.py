"""Find the service through which the kubelet of a host reaches the API servers, if it runs on that host."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import urlsplit

from scaler.model.endpoints import is_loopback

if TYPE_CHECKING:
    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Host

# Prints the address, the program and the cgroups of each process that listens on a TCP port, one per line.
_LISTENERS = r"""
ss -ltnp | while read -r _ _ _ address _ users; do
  for pid in $(echo "$users" | grep -o 'pid=[0-9]*'); do
    echo "$address $(cat "/proc/${pid#pid=}/comm" "/proc/${pid#pid=}/cgroup" | tr '\n' ' ')"
  done
done
"""
_PROGRAMS = re.compile("nginx|haproxy|envoy|kube-lb")


class LocalBalancer(NamedTuple):
    """Its unit; a ``dedicated`` one is a load balancer that listens on no other address or port."""

    unit: str
    dedicated: bool


def find(ssh: Ssh, host: Host, server: str) -> LocalBalancer | None:
    """Return the service that listens at ``server``, the URL in a kubelet's kubeconfig, if that is on loopback."""
    url = urlsplit(server)
    if not is_loopback(url.hostname or ""):
        return None
    listeners = dict[str, list[tuple[bool, bool]]]()
    for line in ssh.run(host, ["sh", "-c", _LISTENERS]).out.splitlines():
        address, _, process = line.partition(" ")
        # A pod's processes end with the node.
        if (units := re.findall(r"/([^/\s]+\.service)", process)) and "kubepods" not in process:
            ip, _, port = address.rpartition(":")
            own = is_loopback(ip.strip("[]")) and bool(_PROGRAMS.search(process.split()[0]))
            listeners.setdefault(units[-1], []).append((port == str(url.port or 443), own))
    for unit, each in listeners.items():
        if any(at_port for at_port, _ in each):
            return LocalBalancer(unit, dedicated=all(map(all, each)))
    return None
