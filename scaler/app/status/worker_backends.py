"""Report the sections of load balancers that list workers and do not follow them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.app.worker_backends import compare
from scaler.errors import PreflightError
from scaler.model.status import BackendProblem
from scaler.steps.service.backends import CATCH_UP

if TYPE_CHECKING:
    from scaler.app.session import Session


def find_problems(session: Session) -> tuple[BackendProblem, ...]:
    """Read the load balancers; a section that ``worker_backends`` lacks is only a warning."""
    cluster = session.cluster
    survey = session.planning.worker_sections
    survey.finish(session.ssh, cluster)
    try:
        problems = [BackendProblem(message=text, next="scaler apply") for text in compare.differences(session).values()]
        for entry in cluster.settings.managed_backends:
            problems += [BackendProblem(message=e.message, next=e.hint) for e in survey.missing(cluster, entry)]
    except PreflightError as mistake:
        problems = [BackendProblem(message=mistake.message, next=mistake.hint)]
    # The load balancers of the API have their own problem if they are down.
    of_api = {host.name for host in cluster.loadbalancers}
    for name, reason in compare.unread_balancers(session).items():
        if name not in of_api:
            problems.append(BackendProblem(message=f"load balancer {reason}", next=f"repair it; {CATCH_UP}"))
    former = compare.removed_hosts(cluster) if survey.sections else []
    hosts = {host.name: host for host in (*former, *cluster.waiting(), *cluster.nodes)}
    for message, advice in survey.describe_unnamed(cluster, list(hosts.values())):
        problems.append(BackendProblem(message=message, next=advice, warning=True))
    return tuple(problems)
