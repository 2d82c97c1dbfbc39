"""Listen for VRRP advertisements on a host's network, to find the virtual router IDs that are in use.

Many distributions ship the virtual router ID 51. Two groups with the same ID take each other's address (kubeadm's HA
notes).
"""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.ssh import host_script
from scaler.errors import ScalerError

if TYPE_CHECKING:
    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host

# A master advertises every second by default.
SECONDS = 3.5
_LISTEN = """
import json, socket, struct, sys, time
raw = socket.socket(socket.AF_INET, socket.SOCK_RAW, 112)
group = socket.inet_aton("224.0.0.18") + socket.inet_aton(sys.argv[1])
raw.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, group)
heard, end = set(), time.time() + float(sys.argv[2])
while time.time() < end:
    raw.settimeout(max(0.05, end - time.time()))
    try:
        packet, peer = raw.recvfrom(2048)
    except OSError:
        continue
    payload = packet[(packet[0] & 15) * 4 :]
    if len(payload) >= 2 and payload[0] & 15 == 1:
        heard.add((peer[0], payload[1]))
print(json.dumps(sorted(heard)))
"""


class Advert(NamedTuple):
    """A VRRP advertisement: the address of the sender, and its virtual router ID."""

    source: str
    router: int


def listen(ssh: Ssh, host: Host) -> tuple[Advert, ...]:
    """Return the advertisements that ``host`` receives in its network within SECONDS."""
    argv = [host.connection.python, "-c", _LISTEN, host.address, str(SECONDS)]
    result = ssh.run(host, argv, timeout=30)
    if result.status != 0:
        raise ScalerError(f"{host.name}: cannot listen for VRRP advertisements: {host_script.cause(result)}")
    return tuple(Advert(source, router) for source, router in json.loads(result.out))
