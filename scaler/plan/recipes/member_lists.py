"""Repair the lists of control-plane members: load balancer backends and ``--etcd-servers``.

update load balancer backends → restart the API servers with another --etcd-servers → verify control-plane membership

The load balancers come first, since an API server is restarted only while other backends serve. If a wrong list keeps
an API server from being ready, the restart comes first: a load balancer counts as updated only with all backends up.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.findings import Finding
from scaler.model.summaries import without_name
from scaler.plan.membership import RowKind
from scaler.plan.plan import Plan, StepSpec

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.errors import ScalerError
    from scaler.model.inventory import Cluster, Host
    from scaler.plan.membership import MembershipRow
    from scaler.plan.plan import NodeEntries

KINDS = {RowKind.BACKENDS: "balancers_updated", RowKind.ETCD_LIST: "etcd_lists_rolled"}
_SHOWN = 10


def difference(row: MembershipRow, cluster: Cluster) -> str:
    """Return the change that makes ``row`` match the inventory, like "adds m2 and removes m1"; empty if it matches."""
    group = cluster.etcd if row.of_etcd else cluster.masters
    wanted = {host.name for host in group}
    changes = []
    if missing := wanted - set(row.hosts):
        changes.append("adds " + ", ".join(sorted(missing)))
    if surplus := set(row.hosts) - wanted:
        changes.append("removes " + ", ".join(sorted(surplus)))
    return " and ".join(changes)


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
    if in_group and plan.has_step("sets-peers", "serves-endpoint"):
        update_command = f"scaler add-loadbalancer {name}"
    else:
        update_command = command(plan, cluster)
    fix = f"as soon as it runs again, update it: {update_command}"
    if in_group:
        fix += f"; if it is permanently lost: scaler remove-loadbalancer {name} --dead"
    return Finding.action("load-balancer-down", message, fix=fix, subject=name)


def plan(
    change: str,
    cluster: Cluster,
    hosts: Sequence[Host],
    wrong: Sequence[MembershipRow],
    *,
    all_ready: bool,
    later: Sequence[Finding],
) -> Plan:
    """Return the plan that repairs the ``wrong`` rows, for ``hosts`` that are members already; empty if no row is."""
    names = tuple(host.name for host in hosts)
    wrong_kinds = {row.kind for row in wrong}
    steps = [step for kind, step in KINDS.items() if kind in wrong_kinds]
    if not all_ready:
        # The API servers restart first: a load balancer counts as updated only with all its backends up.
        steps.reverse()
    if steps:
        steps.append("sets_equal")
    repairs = [
        Finding.impact("list-repaired", f"{row.title}: this run {difference(row, cluster)}") for row in wrong[:_SHOWN]
    ]
    if len(wrong) > _SHOWN:
        repairs.append(Finding.impact("list-repaired", f"and {len(wrong) - _SHOWN} more lists are repaired"))
    return Plan(
        change=change,
        cluster=cluster.name,
        hosts=tuple(hosts) if steps else (),
        steps=tuple(StepSpec(step=step, hosts=names) for step in steps),
        present=names,
        warnings=(*repairs, *later),
        untouched="etcd's members, and the lists that are complete",
        on_failure="stop",
        adds_to="",
    )


def with_routes(repair: Plan, entries: NodeEntries) -> Plan:
    """Return ``repair`` with the masters' routes in ``entries`` first: an API server must reach pods to get clients."""
    step = StepSpec(step="routes_repaired", hosts=tuple(entries.master_routes))
    return repair.model_copy(update={"steps": (step, *repair.steps), "entries": entries})
