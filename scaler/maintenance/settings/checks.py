"""Check what new settings need of the control plane."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.control_plane.load_balancers import plan_checks
from scaler.engine.down_balancers import balancer_warnings
from scaler.maintenance.rolling.checks import outage_warnings
from scaler.maintenance.rolling.control_plane import restart_for
from scaler.maintenance.settings import recipe
from scaler.maintenance.settings.steps.files import SETTINGS

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.engine.host_context import StepContext
    from scaler.model.findings import Finding
    from scaler.model.settings_change import HostChange


def unsafe_restarts(context: StepContext, changes: Mapping[str, HostChange]) -> dict[str, str]:
    """Return why etcd or the API servers cannot restart now, by their group of services."""
    reasons: dict[str, str] = {}
    for name, group in recipe.control_plane_turns(changes):
        if group in changes[name].unfinished:
            # This group may be down until its turn, so only the run can guard the restarts.
            break
        restart = restart_for(context, context.cluster.control_plane[name], group, changes[name], SETTINGS.policy)
        if group not in reasons and (refusal := restart.refusal()):
            service = "etcd member" if group == "etcd" else "API server"
            reasons[group] = f"its {service} cannot restart: {refusal}"
    return reasons


def inspect_restarts(context: StepContext, changes: Mapping[str, HostChange]) -> list[Finding]:
    """Return the warnings for the restarts of etcd and the API servers; raises an error for a stale load balancer."""
    members = [name for name, change in changes.items() if change.restarts.get("etcd")]
    masters = [name for name, change in changes.items() if change.restarts.get("apiserver")]
    if not (members or masters):
        return []
    warnings = [*plan_checks.inspect(context), *outage_warnings(context.cluster, members, masters)]
    # The run starts these load balancers first, so it does not leave them out.
    repaired = {name for name, change in changes.items() if "loadbalancer" in change.unhealthy}
    errors = {name: error for name, error in context.balancers_down.items() if name in repaired}
    outdated = balancer_warnings(context.plan, context.cluster, errors)
    return [warning for warning in warnings if warning not in outdated]
