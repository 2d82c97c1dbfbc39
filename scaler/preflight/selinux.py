"""Check that SELinux lets a load balancer listen and connect, and lets Keepalived check it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.host.read.balancers.selinux import BOOLEANS
from scaler.model.findings import Finding
from scaler.preflight import Check, NewHost

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.facts import Selinux, SystemFacts

# The ports of RHEL's policy count on a host without semanage.
_DEFAULT_PORTS = {
    "http_port_t": ("80", "81", "443", "488", "8008", "8009", "8443", "9000"),
    "http_cache_port_t": ("8080", "8118", "8123", "10001-10010"),
}


def violations(facts: SystemFacts, port: int) -> Iterator[Finding]:
    """Yield one violation with all that SELinux denies a load balancer at ``port``; its remedy is one command line."""
    policy = facts.selinux
    if policy is None:
        return
    is_http_port = _has_type(policy, port, "http_port_t")
    denials = []
    commands = []
    for program in policy.confined:
        if program != "keepalived":
            denials.append(f"{program} from the API servers")
        elif is_http_port:
            continue
        else:
            denials.append(f"Keepalived's check from port {port}")
        commands.append(f"setsebool -P {BOOLEANS[program]} on")
    if "nginx" in facts.balancers and not is_http_port and not _has_type(policy, port, "http_cache_port_t"):
        denials.append(f"nginx from listening at port {port}")
        commands.append(_labelling_command(policy, port))
    if denials:
        yield Finding.unmet("selinux-denies", f"SELinux keeps {', and '.join(denials)}", fix=" && ".join(commands))


def _has_type(policy: Selinux, port: int, port_type: str) -> bool:
    for entry in (policy.ports or _DEFAULT_PORTS).get(port_type, ()):
        first, _, last = entry.partition("-")
        if int(first) <= port <= int(last or first):
            return True
    return False


def _labelling_command(policy: Selinux, port: int) -> str:
    """Return the command that makes ``port`` an HTTP port; semanage refuses to add one that has a type already."""
    add = f"semanage port -a -t http_port_t -p tcp {port}"
    modify = f"semanage port -m -t http_port_t -p tcp {port}"
    if not policy.ports:
        return f"dnf install -y policycoreutils-python-utils && ({add} || {modify})"
    return modify if any(str(port) in entries for entries in policy.ports.values()) else add


# The only load balancer in the facts of a new node is that of a worker.
def _check(subject: NewHost) -> Iterator[Finding]:
    """Check that SELinux lets a load balancer listen and connect, and lets Keepalived check it."""
    return violations(subject.facts, subject.cluster.settings.local_api_port)


CHECKS = [Check("selinux", _check)]
