"""Find the managed sections that differ from the nodes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import nodes
from scaler.drain.worker_backends.survey import SURVEY
from scaler.engine import history
from scaler.model.plans.plan import Plan
from scaler.network.worker_backends import drift
from scaler.network.worker_backends.edits import SectionEdit

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster, Host
    from scaler.session.session import Session


def removed_hosts(cluster: Cluster) -> list[Host]:
    """Return the hosts that runs have removed, or failed to add: the inventory may no longer have them."""
    hosts: list[Host] = []
    for run in history.runs(cluster.name):
        if isinstance(run.plan, Plan) and run.kind.group in {"workers", "masters"}:
            hosts += run.plan.hosts
    members = {host.address for host in (*cluster.nodes, *cluster.control_plane.values())}
    return list({host.address: host for host in hosts if host.address not in members}.values())


def differences(session: Session) -> dict[str, str]:
    """Return how the managed sections differ, by load balancer; raises PreflightError for a wrong entry."""
    cluster = session.cluster
    if not cluster.settings.managed_backends:
        return {}
    survey = session.planning[SURVEY]
    survey.finish(session.ssh, cluster)
    survey.must_match(cluster)
    all_nodes = nodes(session.kube)
    removed = removed_hosts(cluster)
    found: dict[str, list[str]] = {}
    for section in survey.managed:
        if description := drift.correct(SectionEdit(section), cluster, all_nodes, removed):
            found.setdefault(section.balancer.name, []).append(description)
    return {name: "; ".join(descriptions) for name, descriptions in found.items()}


def unread_balancers(session: Session) -> dict[str, str]:
    """Return the reason for each load balancer that ``differences`` could not compare."""
    down = session.planning[SURVEY].down
    return {host.name: down[host.name].message for host in session.cluster.managed_balancers if host.name in down}
