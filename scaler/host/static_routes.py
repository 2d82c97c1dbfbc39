"""Read the routes that an operator has set, and name the unit in which scaler saves its own."""

import re
from typing import Dict

from scaler.host.common import output

UNIT = "scaler-pod-routes.service"
UNIT_PATH = "/etc/systemd/system/" + UNIT
# ip shows no protocol for a route that it has added, and "static" for one of the network's configuration.
_STATIC = re.compile(r"(?m)^(\S+/\d+) via (\S+) (?!.*\bproto (?!static\b))")


def read_gateways() -> Dict[str, str]:
    """Return the gateway of each static route in the kernel, by its destination."""
    return dict(_STATIC.findall(output("ip", "-4", "route") + output("ip", "-6", "route")))
