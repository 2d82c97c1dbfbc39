"""Find the local service, usually a load balancer, through which a host's kubelet reaches the API servers."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import urlsplit

from scaler.clients.ssh import host_script
from scaler.model.base import Value
from scaler.model.endpoints import is_loopback

if TYPE_CHECKING:
    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host

_PROGRAMS = re.compile("nginx|haproxy|envoy|kube-lb")


class _Listener(Value):
    address: str
    port: int
    program: str
    unit: str


class _Listeners(Value):
    listeners: tuple[_Listener, ...]


class LocalBalancer(NamedTuple):
    """The service's unit; ``dedicated`` means a load balancer that listens only on loopback, on the API's port."""

    unit: str
    dedicated: bool


def find(ssh: Ssh, host: Host, server: str) -> LocalBalancer | None:
    """Return the service that listens at the kubelet's ``server`` URL; None unless the URL is on loopback."""
    url = urlsplit(server)
    if not is_loopback(url.hostname or ""):
        return None
    found = host_script.read(ssh, host, "balancer.listening", {}, _Listeners, failed="its ports could not be read")
    port = url.port or 443
    unit = next((each.unit for each in found.listeners if each.port == port), "")
    own = [each for each in found.listeners if each.unit == unit]
    dedicated = all(each.port == port and is_loopback(each.address) and _PROGRAMS.search(each.program) for each in own)
    return LocalBalancer(unit, dedicated) if unit else None
