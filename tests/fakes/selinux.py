"""SELinux's tools as shell scripts that keep their state in a sandbox."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.unit.host.sandbox import Sandbox

if TYPE_CHECKING:
    from pathlib import Path

_PORTS = """\
SELinux Port Type              Proto    Port Number

http_cache_port_t              tcp      8080, 10001-10010
http_port_t                    tcp      80, 443, 8443
pki_ca_port_t                  tcp      9443
unreserved_port_t              tcp      61000-65535, 1024-32767
"""


def enforcing_host(root: Path) -> Sandbox:
    """Return a host whose booleans are off; as the real one, semanage adds only new ports, and modifies known ones."""
    root.mkdir()
    host = Sandbox(root)
    ports = host.write("ports", _PORTS)
    host.stand_in("getenforce", "*) echo Enforcing;;")
    host.stand_in("getsebool", f'*) test -e {root}/$1 && echo "$1 --> on" || echo "$1 --> off";;')
    host.stand_in("setsebool", f'"-P "*" on") : > {root}/$2;;')
    is_known = f"grep -qw $7 {ports}"
    label = f'echo "$4 $6 $7" >> {ports}'
    cases = f'"port -l") grep "" {ports};; "port -a"*) ! {is_known} && {label};; "port -m"*) {is_known} && {label};;'
    host.stand_in("semanage", cases)
    return host
