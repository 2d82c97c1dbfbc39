"""Read the settings of SELinux that load balancers and Keepalived depend on."""

import re
from typing import Dict, List, Optional

from scaler.host.common import Json, output

# Each boolean lets its program connect to any port.
BOOLEANS = {
    "haproxy": "haproxy_connect_any",
    "nginx": "httpd_can_network_connect",
    "keepalived": "keepalived_connect_any",
}


def read(programs: List[str]) -> Optional[Json]:
    """Return the ``programs`` whose boolean is off, and the TCP ports by type; None unless SELinux enforces."""
    if not programs or output("getenforce").strip() != "Enforcing":
        return None
    confined = [name for name in programs if output("getsebool", BOOLEANS[name]).split()[-1:] == ["off"]]
    ports: Dict[str, List[str]] = {}
    # semanage takes seconds.
    if "nginx" in programs or "keepalived" in confined:
        for port_type, listed in re.findall(r"(?m)^(\w+) +tcp +(.*)", output("semanage", "port", "-l", seconds=30)):
            ports.setdefault(port_type, []).extend(re.findall(r"\d+(?:-\d+)?", listed))
    return {"confined": confined, "ports": ports}
