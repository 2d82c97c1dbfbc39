"""Add to a recipe's plan what depends on the running cluster and on preflight, alike for workers and masters."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.nodes.dns import planning as dns_spread
from scaler.nodes.join import file_sources, outdated_settings, preflight

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.model.plans.plan import Plan
    from scaler.model.state import ClusterState
    from scaler.preflight import HostFinding
    from scaler.session.session import Session


def add_to_plan(
    session: Session, state: ClusterState, plan: Plan, findings: Sequence[HostFinding], to_boot: Collection[str] = ()
) -> Plan:
    """Return the ``plan`` of a join with the parts that its recipe cannot know.

    ``findings`` are those of preflight; ``to_boot`` names the hosts that cannot be checked until they have booted.
    """
    # A step after the join spreads the cluster's DNS, if it would run on one node.
    plan = dns_spread.add_to_join_plan(session, plan)
    # Warnings name the nodes that have other settings than the new ones get.
    plan = outdated_settings.add_to_plan(session, state, plan)
    # Running workers send binaries and images to the new hosts.
    plan = file_sources.add_to_plan(session.cluster, state, plan)
    # The first steps move earlier installations aside, prepare the hosts, and update the fence of an earlier restore.
    return preflight.with_preparation(session, plan, findings, to_boot)
