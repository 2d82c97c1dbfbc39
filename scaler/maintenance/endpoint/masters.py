"""Check the API servers for a new endpoint: which of them serve, and which need its name in their certificate."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine.journal import state_dir
from scaler.errors import PreflightError, UnreachableError
from scaler.gateways.parallel import run_each
from scaler.install.certificates import signer_for, survey
from scaler.maintenance.certs.planning import unusable_hosts
from scaler.maintenance.endpoint.steps.certificates import has_name, served_certificate
from scaler.model.endpoints import split_host_port
from scaler.model.summaries import by_host
from scaler.pki import bundles

if TYPE_CHECKING:
    from collections.abc import Sequence

    from cryptography import x509

    from scaler.app.session import Session
    from scaler.model.inventory import Host
    from scaler.plan.endpoint_change import EndpointChange


_SECONDS = 5.0


def connect(session: Session) -> dict[str, str]:
    """Return the masters that are not ready, with the reason; use a ready one if the old endpoint does not answer."""
    cluster = session.cluster
    servers = {master.name: cluster.settings.endpoint_for(master, master=True) for master in cluster.masters}
    results = run_each(servers, lambda name: session.kube.at(servers[name]).within(_SECONDS).why_not_ready())
    away = {name: f"its API server is not ready: {why}" for name, why in results.items() if why}
    if len(away) == len(servers):
        reasons = by_host((name, f"{name}: {why}") for name, why in away.items())
        raise UnreachableError("no master serves this machine:\n" + reasons, hint="find the cause: scaler status")
    if not session.has_api:
        session.server = next(server for name, server in servers.items() if name not in away)
        session.begin_planning()
    return away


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
