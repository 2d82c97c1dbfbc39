"""Add the step for the cluster's DNS to a plan after which it would run on a single node."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import ForbiddenError
from scaler.model import coredns
from scaler.model.plans.step import DrainStep, Tag
from scaler.nodes.dns import recipe
from scaler.smoke_tests import dns_placement

if TYPE_CHECKING:
    from scaler.model.plans.plan import Plan
    from scaler.model.state import ClusterState
    from scaler.session.session import Session
    from scaler.smoke_tests.dns_placement import DnsPlacement


def add_to_join_plan(session: Session, plan: Plan) -> Plan:
    """Return ``plan`` with a step for the cluster's DNS, if the DNS pods would run on one node at most.

    If scaler installed CoreDNS, the step evicts DNS pods so that they are rescheduled on other nodes.
    Any other DNS is left alone: the step only reports where its pods run, and only if the plan adds masters.
    """
    if plan.empty:
        return plan
    if not _scaler_installed_dns(session) and plan.adds_to != "masters":
        return plan
    placement = _read_placement(session)
    if placement is None:
        return plan
    # A worker that becomes a master is drained first, and loses its DNS pods.
    drained_nodes = set(plan.hosts_of(DrainStep))
    nodes_keeping_dns = placement.nodes - drained_nodes
    if len(nodes_keeping_dns) > 1:
        return plan
    if not _may_spread(session, placement):
        # With no nodes whose DNS pods it may evict, the step only reports where DNS runs.
        return recipe.after_join(plan, evicts_on=())
    # Right after init, no DNS pod may be Ready yet; the pods are then on the masters.
    dns_nodes = placement.nodes or [master.name for master in session.cluster.masters]
    return recipe.after_join(plan, evicts_on=dns_nodes)


def add_to_maintenance(session: Session, state: ClusterState, plan: Plan) -> Plan:
    """Return ``plan`` with a step that spreads scaler's own CoreDNS again, if a drain leaves it only one node."""
    drained = plan.batches(Tag.AWAITS_EVICTED_PODS)
    placement = (
        _read_placement(session) if drained and len(state.nodes) > 1 and _scaler_installed_dns(session) else None
    )
    if placement is None or not _may_spread(session, placement):
        return plan
    accepting = {*placement.nodes, *placement.free_nodes(state.nodes)}
    if all(len(accepting.difference(batch)) > 1 for batch in drained):
        return plan
    return recipe.after_drains(plan, evicts_on=accepting)


def add_to_new_image(session: Session, state: ClusterState, plan: Plan) -> Plan:
    """Return ``plan`` with a step that spreads CoreDNS: new pods avoid the old ones, and may all start on one node."""
    if plan.dns_nodes:
        return plan
    placement = _read_placement(session)
    if placement is None or not _may_spread(session, placement):
        return plan
    accepting = {*placement.nodes, *placement.free_nodes(state.nodes)}
    return recipe.after_upgrade(plan, evicts_on=accepting) if len(accepting) > 1 else plan


def _scaler_installed_dns(session: Session) -> bool:
    return coredns.is_installed_by_scaler(session.cluster.settings)


def _may_spread(session: Session, placement: DnsPlacement) -> bool:
    """Return whether DNS is scaler's own CoreDNS, with a replica that answers while another is evicted."""
    return _scaler_installed_dns(session) and placement.deployment == "coredns" and placement.replicas > 1


def _read_placement(session: Session) -> DnsPlacement | None:
    """Return where the pods of DNS run; None if there is no DNS, or if this user may not read it."""
    try:
        return dns_placement.read(session.kube)
    except ForbiddenError:
        return None
