"""Find the nodes that have other settings than the inventory, from their annotations; no host is contacted."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.install import settings_record
from scaler.model.findings import Finding
from scaler.model.rejoin import RUN_ANNOTATION
from scaler.model.status import APPLY_ADVICE, NodeSettings

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import Plan
    from scaler.model.state import ClusterState, Node
    from scaler.session.session import Session


def compare(cluster: Cluster, nodes: Iterable[Node]) -> NodeSettings:
    """Compare the record of each master and worker among ``nodes`` with the inventory."""
    if cluster.settings.adopted:
        return NodeSettings()
    wanted = settings_record.digests(cluster, cluster.working(), master=False)
    wanted |= settings_record.digests(cluster, cluster.masters, master=True)
    outdated = []
    not_compared = []
    for node in nodes:
        if node.name not in wanted or not is_established(node):
            continue
        recorded = node.metadata.annotations.get(settings_record.ANNOTATION, "")
        if not recorded.startswith(settings_record.PREFIX):
            not_compared.append(node.name)
        elif recorded != wanted[node.name]:
            outdated.append(node.name)
    return NodeSettings(outdated=tuple(outdated), not_compared=tuple(not_compared))


def is_established(node: Node) -> bool:
    """Return whether ``node`` has finished its join, and is not being deleted."""
    return RUN_ANNOTATION not in node.metadata.annotations and not node.metadata.deleted


def add_to_plan(session: Session, state: ClusterState, plan: Plan) -> Plan:
    """Return ``plan`` with warnings about the settings of the nodes that it does not change."""
    if session.cluster.listed:
        # This is a round of apply, which has compared the hosts themselves.
        return plan
    changing = {host.name for host in plan.hosts}
    settings = compare(session.cluster, (node for node in state.nodes if node.name not in changing))
    warnings = []
    if settings.outdated:
        warnings.append(Finding.action("settings-outdated", settings.outdated_message, fix=APPLY_ADVICE))
    if settings.not_compared:
        warnings.append(Finding.note("settings-not-compared", f"{settings.not_compared_message}; {APPLY_ADVICE}"))
    return plan.model_copy(update={"warnings": (*warnings, *plan.warnings)})
