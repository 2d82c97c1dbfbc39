"""Read how a master that is no Node reaches pods and Services."""

import glob
import os
import re
from typing import Dict, List

from scaler.host.common import Json, link, output, processes
from scaler.host.read.files import ENABLED, PATH, text_of
from scaler.host.static_routes import UNIT_PATH, parse_routes
from scaler.host.unit_files import parse_unit

_OTHER_BOOT_FILES = ("/etc/rc.local", "/etc/network/interfaces", "/etc/network/interfaces.d/*")
_NETWORK_MANAGERS = ("systemd-networkd", "NetworkManager")


def read(daemons: List[str]) -> Json:
    """Return the host's routes, the files that set routes at boot, and those of ``daemons`` that run there."""
    table = output("ip", "-oneline", "-4", "route", required=True) + output("ip", "-oneline", "-6", "route")
    candidates = processes([*daemons, *_NETWORK_MANAGERS])
    running = {each.name for each in candidates if each.namespace("net") == link("/proc/self/ns/net")}
    return {
        "kernel": parse_routes(table),
        "links": re.findall(r"(?m)^(\S+/\d+) dev ", table),
        "unit": text_of(UNIT_PATH),
        "boot_files": _read_boot_files(),
        "daemons": sorted(running.intersection(daemons)),
        "has_network_manager": not running.isdisjoint(_NETWORK_MANAGERS),
    }


def _read_boot_files() -> Dict[str, str]:
    """Return the site's enabled units, their scripts and other files that run ``ip route`` at boot, by real path."""
    paths = [path for pattern in _OTHER_BOOT_FILES for path in glob.glob(pattern)]
    for unit in glob.glob(ENABLED):
        commands = parse_unit(text_of(unit)).values("ExecStartPre", "ExecStart", "ExecStartPost")
        paths += [unit, *PATH.findall(" ".join(commands))]
    texts = {path: text_of(path) for path in set(map(os.path.realpath, paths)) - {UNIT_PATH}}
    return {path: text for path, text in texts.items() if "\0" not in text and re.search(r"\bip (-[46] )?route ", text)}
