"""Choose the next step for each difference in control-plane membership, among those that their command accepts."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.membership import MembershipTable, RowKind, removal_advice

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.model.inventory import Cluster
    from scaler.model.status import BalancerSnapshot, RunSnapshot


def of_runs(table: MembershipTable, runs: Iterable[RunSnapshot]) -> tuple[str, ...]:
    """Return the differences that concern only the hosts that unfinished ``runs`` add or remove."""
    members = {name for run in runs if not run.running for name in run.traces.members}
    return tuple(text for text, hosts in table.hosts_by_difference().items() if members and members.issuperset(hosts))


def advice(cluster: Cluster, table: MembershipTable, balancers: Sequence[BalancerSnapshot]) -> dict[str, str]:
    """Return the next step for each difference that a command repairs."""
    removed = table.without_vote([host.name for host in cluster.etcd])
    # The list of a minority may be that of a member which was emptied, and has founded another cluster.
    if 0 < len(removed) < len(cluster.etcd) / 2:
        running_masters = {row.owner for row in table.rows if row.kind is RowKind.ETCD_LIST}
        may_be_new = running_masters.isdisjoint(removed)
        finish = removal_advice(removed, on_masters=cluster.has_stacked_etcd, may_be_new=may_be_new)
        return dict.fromkeys(table.differences(), finish)
    if not _is_repairable(cluster, table, balancers):
        return {}
    repairs = _repairs(cluster, table)
    return {difference: f"repair it: scaler add-master {' '.join(names)}" for difference, names in repairs.items()}


def _is_repairable(cluster: Cluster, table: MembershipTable, balancers: Sequence[BalancerSnapshot]) -> bool:
    """Return whether the inventory lists all members and masters that serve; otherwise add-master refuses a repair."""
    serving = table.hosts_of(RowKind.NODES)
    for balancer in balancers:
        serving.update(backend.name for backend in balancer.backends or () if backend.up)
    has_listed_members = table.hosts_of(RowKind.VOTERS) == {host.name for host in cluster.etcd}
    return has_listed_members and serving <= {host.name for host in cluster.masters}


def _repairs(cluster: Cluster, table: MembershipTable) -> dict[str, tuple[str, ...]]:
    """Return the masters with which add-master repairs Nodes, backends or --etcd-servers, by the difference."""
    found: dict[str, tuple[str, ...]] = {}
    for row in (row for row in table.rows if row.kind in {RowKind.BACKENDS, RowKind.ETCD_LIST}):
        first = next(other for other in table.rows if other.of_etcd is row.of_etcd)
        listed = {host.name for host in (cluster.etcd if row.of_etcd else cluster.masters)}
        if listed == set(first.hosts):
            masters = (row.owner,) if row.of_etcd else tuple(sorted(listed - set(row.hosts))) or first.hosts[:1]
            found |= dict.fromkeys(MembershipTable(rows=(first, row)).differences(), masters)
    for row in (row for row in table.rows if row.kind is RowKind.NODES):
        first = next(other for other in table.rows if not other.of_etcd)
        if lacking := tuple(sorted(set(first.hosts) - set(row.hosts))):
            found[MembershipTable(rows=(first, row)).differences()[0]] = lacking
    return found
