"""Judge the certificates that the job ``certs`` has listed, and find out whether any job renews them."""

from __future__ import annotations

from contextlib import suppress
from datetime import timedelta
from typing import TYPE_CHECKING

from scaler.errors import InputError, PreflightError
from scaler.jobs import config_file
from scaler.jobs.actions import Certs
from scaler.model.summaries import FEW

if TYPE_CHECKING:
    from scaler.model.certificates import CertificateList, ClusterCertificate
    from scaler.model.inventory import Cluster


def expiry_error(found: CertificateList, days: int, cluster: str) -> PreflightError | None:
    """Return an error if a certificate expires within ``days``; ``cluster`` is the value of --cluster for its hint."""
    if not found.certificates:
        return PreflightError("no certificate could be read", hint=f"see why: scaler certs list --cluster {cluster}")
    soon = [each for each in found.certificates if each.ends - found.at < timedelta(days=days)]
    if not soon:
        return None
    named = [f"{each.display_name} of {each.host} {_end(each, found)}" for each in soon[:FEW]]
    more = f"; and {len(soon) - FEW} more" if soon[FEW:] else ""
    count = f"{len(soon)} certificates expire" if len(soon) > 1 else "a certificate expires"
    renew = "scaler certs renew --ca" if any(each.kind == "ca" for each in soon) else "scaler certs renew"
    return PreflightError(
        f"{count} within {days} days: {'; '.join(named)}{more}",
        hint=f"{renew} --within {days}d --cluster {cluster}",
    )


def _end(certificate: ClusterCertificate, found: CertificateList) -> str:
    return "has expired" if certificate.ends < found.at else f"expires in {(certificate.ends - found.at).days} days"


def are_renewed(cluster: Cluster) -> bool:
    """Return whether the cluster's jobs file has an enabled job that renews certificates."""
    with suppress(InputError):
        jobs = config_file.read(cluster.directory, cluster.name).jobs.values()
        return any(job.enabled and isinstance(job.action, Certs) and job.action.renew for job in jobs)
    return False
