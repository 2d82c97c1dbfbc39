"""Move hosts between the groups of a cluster in memory; nothing is read or written."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine.host_context import hosts_except
from scaler.model.plans.step import Tag

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan

# In the order in which hosts are added.
ACTIVE_GROUPS = ("loadbalancers", "etcd", "masters", "workers")


def names_by_group(cluster: Cluster) -> dict[str, set[str]]:
    """Return the names of the hosts in each group but standby; a master does not count as a worker."""
    names = {group: names_of(getattr(cluster, group)) for group in ACTIVE_GROUPS}
    names["workers"] -= names["masters"]
    return names


def names_of(hosts: Iterable[Host]) -> set[str]:
    """Return the names of ``hosts``."""
    return {host.name for host in hosts}


def with_groups(listed: Cluster, names: Mapping[str, set[str]]) -> Cluster:
    """Return the cluster whose groups have the hosts ``names``, with all other hosts of ``listed`` on standby."""
    # Other installers list masters among the workers, too.
    masters_among_workers = names["masters"] & names_of(listed.masters) & names_of(listed.workers)
    names = {**names, "workers": (names["workers"] - names["masters"]) | masters_among_workers}
    groups = {}
    active: set[str] = set()
    for group in ACTIVE_GROUPS:
        # Keepalived's priorities follow the order in the group.
        in_order = {host.name: host for host in getattr(listed, group)} | listed.hosts()
        groups[group] = tuple(host for host in in_order.values() if host.name in names[group])
        active |= names[group]
    standby = tuple(hosts_except(listed.hosts().values(), active))
    cluster = listed.model_copy(update={**groups, "standby": standby, "listed": listed})
    leaving_balancers = hosts_except(cluster.loadbalancers, names_of(listed.loadbalancers))
    return cluster.with_hosts(_with_balancer_variables(listed, host) for host in leaving_balancers)


def _with_balancer_variables(listed: Cluster, host: Host) -> Host:
    """Return ``host`` with the variables of the group that it has left, since its files may be written again."""
    if not listed.loadbalancers:
        return host
    first, *others = listed.loadbalancers
    shared = {name: value for name, value in first.variables.items() if name.startswith(("haproxy_", "nginx_"))}
    for other in others:
        shared = {name: value for name, value in shared.items() if other.variables.get(name) == value}
    return host.model_copy(update={"variables": shared | listed.variables_of(host)}) if shared else host


def groups_changed_by(plan: Plan, host: Host, *, has_stacked_etcd: bool) -> set[str]:
    """Return the groups that ``host`` joins or leaves in ``plan``; a master can have further roles."""
    leaves = plan.removes(host)
    group = plan.removes_from if leaves else plan.adds_to
    groups: set[str] = {group} if group else set()
    if group == "masters" and has_stacked_etcd:
        groups.add("etcd")
    if group == "masters" and (leaves or host.name in plan.hosts_of(Tag.ADDS_BALANCER)):
        groups.add("loadbalancers")
    return groups


def cluster_after(cluster: Cluster, plan: Plan) -> Cluster:
    """Return ``cluster`` with the hosts that ``plan`` adds, and without those that it removes."""
    names = names_by_group(cluster)
    for host in plan.hosts:
        for group in groups_changed_by(plan, host, has_stacked_etcd=cluster.has_stacked_etcd):
            if plan.removes(host):
                names[group].discard(host.name)
            else:
                names[group].add(host.name)
    return with_groups(cluster.listed or cluster, names)


def cluster_before(after: Cluster, plan: Plan) -> Cluster:
    """Return the cluster without the hosts that ``plan`` adds, and with those that it removes."""
    names = names_by_group(after)
    for host in plan.hosts:
        for group in groups_changed_by(plan, host, has_stacked_etcd=after.has_stacked_etcd):
            if plan.removes(host):
                names[group].add(host.name)
            elif host.name not in plan.present:
                names[group].discard(host.name)
    return with_groups(after.listed or after, names)
