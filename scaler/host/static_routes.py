"""Read the routes that an operator has set, and name the unit in which scaler saves its own."""

import re
from typing import Dict, List

from scaler.host.common import output

UNIT = "scaler-pod-routes.service"
UNIT_PATH = "/etc/systemd/system/" + UNIT
KEEPER = "scaler-keep-routes.service"
KEEPER_PATH = "/etc/systemd/system/" + KEEPER
KEEPER_SCRIPT = "/usr/local/libexec/scaler-keep-routes"
# ip shows no protocol for a route that it has added, and "static" for one of the network's configuration.
_STATIC = re.compile(r"(?m)^([\da-f]*[.:][\da-f.:]*(?:/\d+)?) (?!.*\bproto (?!static\b))(.*)")


def parse_routes(table: str) -> Dict[str, List[str]]:
    """Return the gateways of each static route in the output of ``ip -oneline route``, by its destination."""
    routes: Dict[str, List[str]] = {}
    for destination, rest in _STATIC.findall(table):
        gateways = re.findall(r"\bvia ([\da-f.:]+) ", rest)
        # Among routes to one destination, the kernel uses the first.
        if gateways:
            routes.setdefault(destination, gateways)
    return routes


def read_gateways() -> Dict[str, str]:
    """Return the gateway of each static route in the kernel, by its destination."""
    routes = parse_routes(output("ip", "-4", "route") + output("ip", "-6", "route"))
    return {destination: gateways[0] for destination, gateways in routes.items()}
