"""Find the API servers that need the name of a new endpoint in their certificate."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine.journal import state_dir
from scaler.errors import PreflightError, UnreachableError
from scaler.install.certificates import signer_for, survey
from scaler.maintenance.certs.planning import unusable_hosts
from scaler.maintenance.endpoint.steps.certificates import has_name, served_certificate
from scaler.model.endpoints import split_host_port
from scaler.pki import bundles

if TYPE_CHECKING:
    from collections.abc import Sequence

    from cryptography import x509

    from scaler.model.inventory import Host
    from scaler.model.plans.endpoint_change import EndpointChange
    from scaler.session.session import Session


def without_name(session: Session, masters: Sequence[Host], change: EndpointChange) -> list[str]:
    """Return the ``masters`` whose certificate lacks the new name; raises an error if scaler cannot add the name."""
    cluster = session.cluster.model_copy(update={"masters": tuple(masters), "etcd": ()})
    read = survey(session.ssh, session.clock, cluster, (), state_dir() / cluster.name)
    for error in read.away.values():
        raise error
    unusable_hosts(cluster, read)
    served = {master.name: served_certificate(read.found[master.name]) for master in masters}
    if change.old != change.new and not change.installs_balancers:
        _must_lead_to(session, change.new, list(served.values()))
    lacking = {name: each for name, each in served.items() if not has_name(each, change.name)}
    signer = signer_for(session.ssh, session.clock, cluster, read)
    for name, certificate in lacking.items():
        if certificate is None or not signer.can_sign(certificate):
            raise PreflightError(
                f"{name}: the API server's certificate lacks {change.name}, "
                "and the key of its CA is neither in pki_dir nor on a master",
                hint=f"copy the key into {cluster.settings.pki_dir}, "
                "or install certificates with that name on all masters; nothing was changed",
            )
    return list(lacking)


def _must_lead_to(session: Session, endpoint: str, certificates: Sequence[x509.Certificate | None]) -> None:
    """Refuse an ``endpoint`` that presents other certificates than the masters; clusters can share a CA."""
    hint = f"let it forward TCP, without ending TLS, to port {session.cluster.settings.api_server_port} of the masters"
    # Each connection may reach another backend.
    for _ in range(2 * len(certificates) + 2):
        try:
            shown = bundles.certificates(session.certificate_at(*split_host_port(endpoint)))
        except UnreachableError as e:
            raise PreflightError(e.message, hint=f"{hint}; nothing was changed") from e
        if not shown or shown[0] not in certificates:
            raise PreflightError(
                f"another cluster or server answers at {endpoint}: no master of {session.name} has its certificate",
                hint=f"{hint}; nothing was changed",
            )
