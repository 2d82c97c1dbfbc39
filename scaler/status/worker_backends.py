"""Report the sections of load balancers that list workers and do not follow them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.drain.traffic.backends import CATCH_UP
from scaler.drain.worker_backends import compare
from scaler.drain.worker_backends.survey import SURVEY
from scaler.errors import PreflightError
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from scaler.session.session import Session


def find_problems(session: Session) -> tuple[Finding, ...]:
    """Read the load balancers; a section that ``worker_backends`` lacks is only an action."""
    cluster = session.cluster
    survey = session.planning[SURVEY]
    survey.finish(session.ssh, cluster)
    try:
        problems = [
            Finding.unmet("worker-backends-differ", text, fix="scaler apply", subject=name)
            for name, text in compare.differences(session).items()
        ]
        for entry in cluster.settings.managed_backends:
            problems += [
                Finding.unmet("section-missing", e.message, fix=e.hint) for e in survey.missing(cluster, entry)
            ]
    except PreflightError as mistake:
        problems = [Finding.unmet("worker-backends-invalid", mistake.message, fix=mistake.hint)]
    # The load balancers of the API have their own problem if they are down.
    of_api = {host.name for host in cluster.loadbalancers}
    for name, reason in compare.unread_balancers(session).items():
        if name not in of_api:
            problems.append(
                Finding.unmet(
                    "balancer-unreadable", f"load balancer {reason}", fix=f"repair it; {CATCH_UP}", subject=name
                )
            )
    former = compare.removed_hosts(cluster) if survey.sections else []
    hosts = {host.name: host for host in (*former, *cluster.waiting(), *cluster.nodes)}
    for message, advice in survey.describe_unnamed(cluster, list(hosts.values())):
        problems.append(Finding.action("section-not-managed", message, fix=advice))
    return tuple(problems)
