"""Decide whether a host may join under the name of a node that was removed as permanently lost.

Kubernetes knows a node only by its name, so the join also gives the lost host's certificate its access back. That does
no harm if the lost host itself was reinstalled, which its system UUID or its address shows.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.install import node_access
from scaler.model import system_uuid
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.model.inventory import Host
    from scaler.session.session import Session

_REGAINS = "the certificate of the lost host with this name gets its access back"


def findings(session: Session, joining: Sequence[Host]) -> Iterator[Finding]:
    """Yield the findings of each ``joining`` host with the name of a lost node; a loss if it is another machine."""
    lost_hosts = node_access.read_lost_hosts(session.kube, [host.name for host in joining], session.clock.now())
    for host in joining:
        if host.name not in lost_hosts:
            continue
        lost, denial = lost_hosts[host.name]
        if system_uuid.encodings(lost.system_uuid) & _read_system_uuid(session, host):
            yield Finding.impact("lost-host-returns", f"it is the same machine, so {_REGAINS}", subject=host.name)
        elif host.address == lost.address:
            yield Finding.impact("lost-host-returns", f"it has the same address, so {_REGAINS}", subject=host.name)
            fix = "if this is a new machine, erase the disk of the lost one"
            yield Finding.action("lost-certificate-admitted", _REGAINS, fix=fix, subject=host.name)
        else:
            message = f"another machine, at {lost.address}, was lost under this name and would get its access back"
            fix = f"use another name; or if the lost host's disk is erased: scaler kubectl -- delete {denial}"
            yield Finding.loss("lost-name-reused", message, fix=fix, subject=host.name)


def _read_system_uuid(session: Session, host: Host) -> set[bytes]:
    """Return the encodings of the host's system UUID; none if the host is off, or has no UUID."""
    try:
        return system_uuid.encodings(session.ssh.run(host, ["cat", "/sys/class/dmi/id/product_uuid"]).out)
    except ScalerError:
        return set()
