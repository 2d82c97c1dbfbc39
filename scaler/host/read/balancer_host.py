"""Read a host that is a load balancer or becomes one, and find the owner of an address in its network."""

import contextlib
import os
import re
import resource
import socket
import struct
import time
from typing import Dict, List

from scaler.host.common import ESTABLISHED, RECORDS, Json, listeners, read_text, sockets
from scaler.host.read.network.packet_filter import dumps, filter_rules
from scaler.host.read.probe import links
from scaler.host.read.system import read as read_system
from scaler.host.read.system import state
from scaler.host.timeouts import scaled

ARP = 0x0806


def open_files() -> int:
    """Return how many files a service can open; in a container, root may be unable to raise the limit of systemd."""
    highest = int(read_text("/proc/sys/fs/nr_open"))
    try:
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[0], highest))
    except (OSError, ValueError):
        found = re.search(r"Max open files +\d+ +(\d+)", read_text("/proc/1/limits"))
        return int(found.group(1)) if found else highest
    return highest


def read(*, programs: List[str], files: Dict[str, str]) -> Json:
    """Return the versions of ``programs``, and the ``files`` of the programs whose unit runs or is enabled."""
    units = {name: state(name + ".service") for name in files}
    ports = {each.port: owners[0].unit() or owners[0].name if owners else "" for each, owners in listeners().items()}
    return {
        **read_system(balancers=programs, joins=True),
        "installed": os.path.exists(RECORDS + "/loadbalancer.json"),
        "files": {name: read_text(path) for name, path in files.items() if any(units[name])},
        "running": [name for name in files if units[name][0]],
        "ports": ports,
        "connections": sorted({(each.port, each.peer) for each in sockets(ESTABLISHED) if each.port in ports}),
        "open_files": open_files(),
        "links": links(),
        "rules": filter_rules(dumps()),
    }


def read_owner(*, address: str, interface: str) -> Json:
    """Return the MAC address that answers an ARP probe (RFC 5227); a host that drops ping answers it too."""
    wanted = socket.inet_aton(address)
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ARP)) as link:
        link.bind((interface, ARP))
        link.settimeout(scaled(0.1))
        probe = struct.pack("!HHBBH6s10x4s", 1, 0x0800, 6, 4, 1, link.getsockname()[4], wanted)
        for _ in range(3):
            link.sendto(probe, (interface, ARP, 0, 0, b"\xff" * 6))
            end = time.monotonic() + scaled(0.4)
            while time.monotonic() < end:
                with contextlib.suppress(socket.timeout):
                    reply = link.recv(64)
                    if reply[14:18] == wanted:
                        return {"mac": ":".join("%02x" % byte for byte in reply[8:14])}
    return {"mac": ""}
