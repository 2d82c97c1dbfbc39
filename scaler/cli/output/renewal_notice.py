"""After hosts were added, say when the first certificate ends if no job renews it."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING

from scaler.app.certs import last_seen
from scaler.cli.output.console import out, paragraph
from scaler.cli.output.hints import for_cluster
from scaler.gateways.kube import kubeconfig
from scaler.install.workers import CERTIFICATES_END
from scaler.pki import bundles

if TYPE_CHECKING:
    from scaler.engine.run import Outcome
    from scaler.model.inventory import Cluster


def first_end(cluster: Cluster, outcome: Outcome | None) -> datetime | None:
    """Return the first end that is known without contacting a host; None if no node was added, or a job renews."""
    if not (outcome and outcome.succeeded and CERTIFICATES_END in outcome.measures) or _has_job(cluster):
        return None
    admin = bundles.certificates(kubeconfig.client_certificate(cluster.settings.admin_kubeconfig))
    return min(
        [
            datetime.fromtimestamp(outcome.measures[CERTIFICATES_END], UTC),
            *(each.not_valid_after_utc for each in admin),
            *(each.ends for each in last_seen.read(cluster) if each.host not in outcome.succeeded),
        ]
    )


def _has_job(cluster: Cluster) -> bool:
    if not any(cluster.directory.glob("jobs.y*ml")):
        return False
    # Only a cluster with jobs pays for loading them.
    from scaler.jobs.certificates import are_renewed

    return are_renewed(cluster)


def show(cluster: Cluster, end: datetime) -> None:
    """Print the notice."""
    note = (
        f"note: no job renews certificates, and the earliest known one expires on {end:%Y-%m-%d}. Add a job with "
        f"the action {{do: certs, renew: true}} to {cluster.directory / 'jobs.yaml'}, or run before then: "
        "scaler certs renew"
    )
    paragraph(out(), for_cluster(note), "yellow")
