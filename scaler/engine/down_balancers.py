"""Find out whether a plan changes load balancers, and explain how to update those that are down."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.model.findings import Finding
from scaler.model.plans.plan import Plan
from scaler.model.plans.step import Tag
from scaler.model.summaries import without_name

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.errors import ScalerError
    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import Plan


def command(after: Plan, cluster: Cluster) -> str:
    """Return the command that repairs the backends ``after`` a plan; it names a master that stays."""
    leaving = {host.name for host in after.leaving}
    staying = next(host.name for host in (*cluster.masters, *after.joining) if host.name not in leaving)
    return f"scaler add-master {staying}"


def balancer_warnings(plan: Plan, cluster: Cluster, down: Mapping[str, ScalerError]) -> list[Finding]:
    """Return how to update each load balancer that is ``down``, unless its host leaves."""
    leaving = {host.name for host in plan.leaving}
    staying = sorted(down.keys() - leaving)
    return [_left_out(plan, cluster, name, down[name]) for name in staying]


def _left_out(plan: Plan, cluster: Cluster, name: str, error: ScalerError) -> Finding:
    """Return how to update the load balancer on host ``name``, which ``plan`` leaves out because of ``error``."""
    # The local load balancer of a node is not in this group, and has neither a VIP nor peers.
    in_group = any(host.name == name for host in cluster.loadbalancers)
    message = f"its load balancer is left out ({without_name(name, error.message)}): it keeps its backends"
    if in_group and cluster.settings.vip:
        message += ", and may take the VIP when it returns"
    if in_group and plan.has_step(Tag.SETS_PEERS, Tag.STARTS_BALANCER):
        update_command = f"scaler add-loadbalancer {name}"
    else:
        update_command = command(plan, cluster)
    fix = f"as soon as it runs again, update it: {update_command}"
    if in_group:
        fix += f"; if it is permanently lost: scaler remove-loadbalancer {name} --dead"
    return Finding.action("load-balancer-down", message, fix=fix, subject=name)


def changes_balancers(plan: Plan) -> bool:
    """Return whether a step of ``plan`` may write the configuration of load balancers."""
    return plan.has_step(Tag.SETS_BACKENDS, Tag.RESTARTS_API_SERVERS)
