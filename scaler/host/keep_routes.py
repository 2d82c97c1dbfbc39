"""Add the static routes to other nodes' pods again whenever they are missing.

This file runs by itself, as a service on the nodes of an adopted cluster. ROUTES_UNIT is the site's unit that sets the
routes once, ROUTES_FILE has its ``ip route`` commands, and POD_NETWORKS has the pod networks, separated by a comma.
"""

import ipaddress
import os
import re
import subprocess
import time
from typing import List, Sequence

_CHECK_SECONDS = 2
_OPTION = r" +(?:onlink|(?:dev|src|metric|mtu|proto|table) +[\w.:-]+)"
_HOP = r" (?:nexthop )?via [\da-f.:]+(?:%s)*" % _OPTION
_ROUTE = re.compile(r"(?m)^[^#\n]*\bip (?:-[46] )?route (?:add|replace) (\S+/\d+(?:%s)+)" % _HOP)


def _output(*argv: str) -> str:
    return subprocess.run(argv, stdout=subprocess.PIPE, check=False).stdout.decode()


def _is_pod_cidr(text: str, pod_networks: Sequence[str]) -> bool:
    try:
        cidr = ipaddress.ip_network(text)
    except ValueError:
        return False
    return any(cidr.network_address in ipaddress.ip_network(network) for network in pod_networks)


def _missing_routes(path: str, pod_networks: Sequence[str]) -> List[List[str]]:
    # The kernel is read first. A removal changes the file first, so the route to a removed node never returns.
    in_kernel = set(_output("ip", "route", "show", "table", "all").split())
    with open(path, encoding="latin-1") as file:
        routes = [route.split() for route in _ROUTE.findall(file.read())]
    return [route for route in routes if route[0] not in in_kernel and _is_pod_cidr(route[0], pod_networks)]


def restore(unit: str, path: str, pod_networks: Sequence[str]) -> None:
    """Add the routes to pods that the file at ``path`` has and the kernel lacks."""
    missing = _missing_routes(path, pod_networks)
    # While the unit starts, a route that exists already would fail its "ip route add".
    if missing and unit not in _output("systemctl", "list-jobs", "--full").split():
        for route in missing:
            _output("ip", "route", "add", *route)


if __name__ == "__main__":
    while True:
        time.sleep(_CHECK_SECONDS)
        restore(os.environ["ROUTES_UNIT"], os.environ["ROUTES_FILE"], os.environ["POD_NETWORKS"].split(","))
