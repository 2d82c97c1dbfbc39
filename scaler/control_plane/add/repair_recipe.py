"""Repair the lists of control-plane members: load balancer backends and ``--etcd-servers``.

update load balancer backends → restart the API servers with another --etcd-servers → verify control-plane membership

The load balancers come first, since an API server is restarted only while other backends serve. If a wrong list keeps
an API server from being ready, the restart comes first: a load balancer counts as updated only with all backends up.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.control_plane.load_balancers.steps.update import UPDATE_LOAD_BALANCERS
from scaler.control_plane.steps.membership import VERIFY_MEMBERSHIP
from scaler.control_plane.steps.restart_api_servers import RESTART_API_SERVERS
from scaler.model.findings import Finding
from scaler.model.membership import RowKind
from scaler.model.plans.plan import Plan, StepSpec
from scaler.model.plans.recipe import together
from scaler.nodes.routed_masters import REPAIR_ROUTES
lazy from scaler.model.plans.step import Step

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Cluster, Host
    from scaler.model.membership import MembershipRow
    from scaler.model.plans.plan import NodeEntries

KINDS = {RowKind.BACKENDS: UPDATE_LOAD_BALANCERS, RowKind.ETCD_LIST: RESTART_API_SERVERS}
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
    steps: list[Step] = [step for kind, step in KINDS.items() if kind in wrong_kinds]
    if not all_ready:
        # The API servers restart first: a load balancer counts as updated only with all its backends up.
        steps.reverse()
    if steps:
        steps.append(VERIFY_MEMBERSHIP)
    repairs = [
        Finding.impact("list-repaired", f"{row.title}: this run {difference(row, cluster)}") for row in wrong[:_SHOWN]
    ]
    if len(wrong) > _SHOWN:
        repairs.append(Finding.impact("list-repaired", f"and {len(wrong) - _SHOWN} more lists are repaired"))
    return Plan(
        change=change,
        cluster=cluster.name,
        hosts=tuple(hosts) if steps else (),
        steps=together(names, *steps),
        present=names,
        warnings=(*repairs, *later),
        untouched="etcd's members, and the lists that are complete",
        on_failure="stop",
        adds_to="",
    )


def with_routes(repair: Plan, entries: NodeEntries) -> Plan:
    """Return ``repair`` with the masters' routes in ``entries`` first: an API server must reach pods to get clients."""
    step = StepSpec(step=REPAIR_ROUTES.name, hosts=tuple(entries.master_routes))
    return repair.model_copy(update={"steps": (step, *repair.steps), "entries": entries})
