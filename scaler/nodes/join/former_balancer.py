"""Keep a host from becoming a worker while a load balancer of the API runs there that the inventory does not list."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.model.findings import Finding
from scaler.network.load_balancers import in_place, local
from scaler.preflight import HostFinding, on_host

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.clients.ssh import Ssh
    from scaler.preflight import NewHost

# kubeasz calls its nginx l4lb and kube-lb.
_PROGRAMS = re.compile(r"haproxy|nginx|openresty|lb$")


def findings(ssh: Ssh, new: NewHost) -> Iterator[HostFinding]:
    """Yield a refusal if ``new`` still serves; only a host on which such a program listens is read again."""
    cluster, host = new.cluster, new.host
    # With apply, the operator has given the host its new role, and an earlier round removes its old one.
    if new.becomes != "workers" or cluster.listed or host.name in cluster.control_plane:
        return
    if not any(_PROGRAMS.search(listener.process) for listener in new.facts.listeners):
        return
    try:
        masters = {master.name: master.address for master in cluster.masters}
        running = in_place.find(ssh, host, masters, cluster.settings.api_server_port)
    except ScalerError as e:
        yield on_host(host.name, "balancer", Finding.action("balancer-unreadable", e.message, fix=e.hint))
        return
    of_nodes = {local.DRIVER.unit, *(new.model.units if new.model else ())}
    for unit in sorted({program.unit for program, _ in running} - of_nodes):
        remedy = f"once no client uses it: scaler remove-loadbalancer {host.name}"
        if cluster.settings.adopted:
            remedy = (
                f"to keep it: scaler adopt --refresh --loadbalancer {host.address}; "
                f"or once no client uses it, stop its Keepalived and run there: systemctl disable --now {unit}"
            )
        serving = Finding.unmet("former-role", f"{unit} is a load balancer of the API", fix=remedy)
        yield on_host(host.name, "balancer", serving)
