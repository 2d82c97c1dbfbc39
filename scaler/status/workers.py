"""Read the certificates of a limited number of workers; for the others, status shows what was read earlier."""

from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING

from scaler.clients.probes import certificates as facts
from scaler.clients.ssh import LostError
from scaler.control_plane.host_state import read_twice
from scaler.errors import ScalerError
from scaler.install.certificates import Survey
from scaler.model.certificates import CertificateList
from scaler.model.status import CertificateSnapshot
from scaler.nodes import last_certificates

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from datetime import datetime

    from scaler.model.certificates import ClusterCertificate
    from scaler.model.inventory import Cluster, Host
    from scaler.model.status import NodeSnapshot
    from scaler.session.session import Session

# So many workers are read at one time, whatever the size of the cluster.
LIMIT = 20
_RECENT = timedelta(days=1)


def choose(cluster: Cluster, now: datetime) -> list[Host]:
    """Return the workers to read: first those that were never read, and last those that were read recently."""
    read_at = {each.host: each.read_at for each in last_certificates.read(cluster)}

    def age_of_reading(host: Host) -> timedelta:
        then = read_at.get(host.name)
        # All recent readings count as equally old, so that --watch stays with the same hosts.
        return max(now - then, _RECENT) if then else timedelta.max

    return sorted(cluster.working(), key=age_of_reading, reverse=True)[:LIMIT]


def read(session: Session, host: Host) -> list[ClusterCertificate] | ScalerError:
    """Return the certificates of the worker ``host``."""
    found = read_twice(
        lambda: facts.inspect(session.ssh, host, session.cluster.settings), lambda first: isinstance(first, LostError)
    )
    if isinstance(found, ScalerError):
        return found
    return [each.entry for each in Survey({host.name: found}, {}, {}).certificates()]


def earliest(
    cluster: Cluster,
    now: datetime,
    results: Mapping[str, list[ClusterCertificate] | ScalerError],
    nodes: Sequence[NodeSnapshot],
) -> list[CertificateSnapshot]:
    """Return the certificate that expires first on each worker, from the ``results`` of ``read`` or the record."""
    # A Node that is newer than its entry has joined again, with other certificates.
    created = {node.name: node.created for node in nodes if node.created}
    known = {}
    for each in last_certificates.read(cluster):
        if each.read_at and each.read_at >= created.get(each.host, each.read_at):
            known[each.host] = each

    entries = []
    for result in results.values():
        if not isinstance(result, ScalerError):
            entries += result
    found = CertificateList(at=now, certificates=tuple(sorted(entries, key=lambda each: each.ends)))
    if len(cluster.working()) > LIMIT:
        # The next call continues with other workers.
        last_certificates.record(cluster, found)
    for name, first in found.earliest().items():
        known[name] = CertificateSnapshot(host=name, what=first.what, ends=first.ends, kind=first.kind, read_at=now)
    return list(known.values())
