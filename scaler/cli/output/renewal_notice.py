"""After hosts were added, say when the first certificate ends if no job renews it."""

from __future__ import annotations

from datetime import UTC, datetime
from itertools import chain

from scaler.clients.kube import kubeconfig
from scaler.clients.local.places import own_file
from scaler.install.workers import CERTIFICATES_END
from scaler.model.findings import Finding
from scaler.nodes import last_certificates
from scaler.pki import bundles
lazy from scaler.engine.run import Outcome
lazy from scaler.jobs.certificates import are_renewed
lazy from scaler.model.inventory import Cluster


def earliest_expiry(cluster: Cluster, outcome: Outcome | None) -> datetime | None:
    """Return the earliest expiry of a certificate that is known without contacting a host.

    Returns None if the run added no node, or if a job renews the certificates.
    """
    # A run that adds nodes records the expiry of their certificates in its measures.
    if outcome is None or not outcome.succeeded or CERTIFICATES_END not in outcome.measures:
        return None
    if _has_renewal_job(cluster):
        return None
    new_nodes_expiry = datetime.fromtimestamp(outcome.measures[CERTIFICATES_END], UTC)
    admin_pem = kubeconfig.client_certificate(cluster.settings.admin_kubeconfig)
    admin_expiries = [certificate.not_valid_after_utc for certificate in bundles.certificates(admin_pem)]
    # A local cache has the earliest expiry of each worker. For the hosts of this run, its entries are outdated.
    cached_worker_certificates = last_certificates.read(cluster)
    old_worker_expiries = [
        certificate.ends for certificate in cached_worker_certificates if certificate.host not in outcome.succeeded
    ]
    return min([new_nodes_expiry, *admin_expiries, *old_worker_expiries])


def _has_renewal_job(cluster: Cluster) -> bool:
    """Return whether a job of the cluster renews its certificates."""
    if not any(chain(cluster.directory.glob("jobs.y*ml"), cluster.directory.glob(".scaler/jobs.y*ml"))):
        return False
    return are_renewed(cluster)


def finding(cluster: Cluster, end: datetime) -> Finding:
    """Return that a certificate expires at ``end``, and how to renew it."""
    jobs_file = own_file(cluster.directory).with_name("jobs.yaml")
    return Finding.action(
        "no-renewal-job",
        f"no job renews certificates, and the earliest known one expires on {end:%Y-%m-%d}",
        fix=f"add a job with the action {{do: certs, renew: true}} to {jobs_file}, "
        "or run in the weeks before: scaler certs renew",
    )
