"""Add the name of the new endpoint to the serving certificates of the API servers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.parallel import catch_error
from scaler.control_plane import may_stop
from scaler.control_plane.steps.restart import HostRestart
from scaler.errors import StepError
from scaler.host.change.renewal import format_like
from scaler.maintenance.certs.steps import files
from scaler.maintenance.certs.steps.services import APISERVER, restart_service
from scaler.maintenance.endpoint.facts import TextEdit
from scaler.maintenance.endpoint.steps import edits
from scaler.maintenance.endpoint.steps.kubeconfigs import move_all_back
from scaler.model.journal_facts import RestartIntent, facts_of_type
from scaler.model.plans.step import Step
from scaler.pki import bundles, names

if TYPE_CHECKING:
    from collections.abc import Sequence

    from cryptography import x509

    from scaler.clients.probes.certificates import HostCertificates
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures


# An API server notices a new file at once; before Kubernetes 1.22, within a minute.
RELOAD_SECONDS = 75.0


def served_certificate(found: HostCertificates) -> x509.Certificate | None:
    """Return the certificate that the host's API server presents; None if it presents none from a file."""
    served = (each for each in found.certificates if (each.entry.source, each.entry.kind) == ("served", "leaf"))
    return next((each.parsed for each in served if APISERVER in each.entry.used_by), None)


def has_name(certificate: x509.Certificate | None, name: str) -> bool:
    """Return whether ``certificate`` is valid for the host name or address ``name``."""
    return certificate is not None and not names.missing(bundles.as_pem(certificate), [name])


class AddName(Step):
    """Ensure that the master's API server presents a certificate with the name of the new endpoint."""

    name = "endpoint_name_added"
    title = "Add the name to the API server's certificate"
    phase = "Certificates"
    words = "add the new name"
    description = (
        "Sign the certificate again with the new name; its key, its end and its other names stay.",
        "Wait until the API server has reloaded it; otherwise restart the API server, out of the load balancers.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Replace the certificate, and wait until it is served."""
        name = edits.change_in(context.plan).name
        for host in hosts:
            add_name(context, host, name)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Restore the previous certificate, once no client needs the new name."""
        if not edits.is_final(context):
            move_all_back(context)
            restore_certificate(context, host)


def add_name(context: StepContext, master: Host, name: str) -> None:
    """Ensure that the API server of ``master`` presents a certificate with ``name``."""
    edits.apply(context, master, _edits(context, files.read(context, master), name))
    _load(context, master)
    if not has_name(served_certificate(files.read(context, master)), name):
        raise StepError(
            f"{master.name}: its API server presents no certificate for {name}",
            hint=f"scaler certs list {master.name}",
        )


def restore_certificate(context: StepContext, master: Host) -> None:
    """Ensure that the API server of ``master`` presents the certificate that it had before the run."""
    edits.revert(context, master, "certificate")
    _load(context, master)


def _edits(context: StepContext, found: HostCertificates, name: str) -> list[TextEdit]:
    old = served_certificate(found)
    if old is None or has_name(old, name):
        return []
    new = bundles.as_pem(files.signer_of(context).add_name(old, name)).decode()
    return [
        TextEdit(kind="certificate", path=path, old=block, new=format_like(block, new))
        for path, file in found.files.items()
        for block in file.certificates
        if APISERVER in file.used_by and bundles.certificates(block) == [old]
    ]


def _load(context: StepContext, host: Host) -> None:
    """Ensure that the API server presents the certificate in its file."""

    def is_stale() -> bool:
        entries = (each.entry for each in files.read(context, host).certificates)
        return any(each.source == "served" and APISERVER in each.stale for each in entries)

    interrupted = any(fact.host == host.name for fact in facts_of_type(RestartIntent, context.earlier_facts))
    restart = HostRestart(context, host, may_stop.RESTART, may_have_disabled_masters=interrupted)
    if wait_while(context.clock, is_stale, timeout=RELOAD_SECONDS, every=1.0):
        context.note(RestartIntent(host=host.name))
        service = files.read(context, host).services[APISERVER]
        restart.run(lambda: restart_service(context, host, APISERVER, service))
    elif interrupted:
        # The earlier run may have ended right after the restart. A master that stays down must not stop a rollback.
        catch_error(restart.verify)
        restart.put_back()


ADD_NAME = AddName()
