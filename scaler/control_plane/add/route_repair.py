"""Plan the repair of the routes of masters that are no Nodes, and have missed a change of the workers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.control_plane.add import repair_recipe
from scaler.install.reference import master_routes
from scaler.model.findings import Finding
from scaler.model.plans.plan import NodeEntries

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host
    from scaler.model.plans.plan import Plan
    from scaler.session.session import Session


def add_to_plan(session: Session, plan: Plan, hosts: Sequence[Host]) -> Plan:
    """Return ``plan`` with the step that repairs the routes of the masters ``hosts``, if they need that."""
    if not session.cluster.settings.adopted:
        return plan
    repairs = master_routes.plan_repair(session.ssh, session.cluster, kube.inspect(session.kube), hosts)
    if not repairs:
        return plan
    warnings = [
        Finding.impact("routes-repaired", f"its routes change: {master_routes.describe(changes)}", subject=name)
        for name, changes in repairs.items()
    ]
    return repair_recipe.with_routes(plan, NodeEntries(master_routes=repairs)).with_warnings(*warnings)
