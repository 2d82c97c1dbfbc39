"""Describe the result of a plan: the numbers that it changes, and its hosts."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cli.output import replacement_view
from scaler.engine.change_view import format_count
from scaler.model.inventory import Cluster
from scaler.model.plans.plan import Plan
from scaler.model.plans.pool_plan import PoolPlan
from scaler.model.plans.step import Tag
from scaler.model.summaries import FEW

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from scaler.engine.change_view import ChangeView
    from scaler.model.clouds import CloudCluster
    from scaler.model.plans.plan import AnyPlan
    from scaler.model.plans.sizing import Sizing


def describe(view: ChangeView, cluster: Cluster | CloudCluster, arrow: str) -> Iterable[str]:
    """Return the parts of the line "Result", such as "workers 2 → 3"."""
    plan = view.plan
    if isinstance(plan, PoolPlan):
        return _pool_counts(plan, arrow)
    # This only narrows the types: a plan that is not for cloud pools is a ``Plan`` for a self-managed ``Cluster``.
    if not isinstance(plan, Plan) or not isinstance(cluster, Cluster):
        return ()
    command_specific_parts = view.result(cluster, arrow)
    if command_specific_parts is not None:
        return command_specific_parts
    return _host_counts(plan, cluster, arrow)


def _host_counts(plan: Plan, cluster: Cluster, arrow: str) -> Iterator[str]:
    """Yield a text like "workers 2 → 3" for each number of hosts that the plan changes.

    For a plan in which no host joins or leaves, yield one summary, such as "3 hosts rebooted".
    """
    if plan.creates_cluster:
        yield f"masters 0 {arrow} 1, etcd members 0 {arrow} 1"
    elif plan.sizing:
        # The user asked for a number of workers.
        yield _requested_worker_count(plan, plan.sizing, arrow)
    elif plan.kind.group == "loadbalancers":
        yield _balancer_count(plan, cluster, arrow)
    elif plan.removes_from or plan.adds_to:
        yield from _group_counts(plan, cluster, arrow)
        yield from _promoted_worker_count(plan, cluster, arrow)
        if _changes_balancer_hosts(plan, cluster):
            yield _balancer_count(plan, cluster, arrow)
    elif plan.is_rolling:
        state_afterwards = plan.result or "changed"
        yield f"{format_count(len(plan.hosts), 'host')} {state_afterwards}"
    else:
        yield "no host joins or leaves"


def _requested_worker_count(plan: Plan, sizing: Sizing, arrow: str) -> str:
    """Return the number of workers before and after a plan whose hosts scaler has chosen."""
    leaving = len(plan.leaving)
    joining = len(plan.hosts) - leaving
    label = f"workers of pool {sizing.pool}" if sizing.pool else "workers"
    return f"{label} {sizing.before} {arrow} {sizing.before + joining - leaving}"


def _group_counts(plan: Plan, cluster: Cluster, arrow: str) -> Iterator[str]:
    """Yield the size before and after of each group that hosts join or leave."""
    leaving = {host.name for host in plan.leaving}
    joining = {host.name for host in plan.hosts} - leaving
    non_master_workers = cluster.working()
    hosts_by_group = {"workers": non_master_workers, "masters": cluster.masters, "etcd": cluster.etcd}
    for group in _changed_groups(plan, cluster):
        in_inventory = {host.name for host in hosts_by_group[group]}
        # The inventory may already list a joining host.
        before = in_inventory - joining
        if group == plan.removes_from:
            # A leaving host counts for the group that it is removed from, even if the inventory no longer lists it.
            before |= leaving
        after = (before - leaving) | joining
        label = "etcd members" if group == "etcd" else group
        yield f"{label} {len(before)} {arrow} {len(after)}"


def _changed_groups(plan: Plan, cluster: Cluster) -> list[str]:
    """Return the groups of the inventory that hosts join or leave."""
    if plan.without_api:
        # While no API server answers, a plan changes only the members of etcd.
        return ["etcd"]
    group = plan.removes_from or plan.adds_to
    if group == "masters" and cluster.has_stacked_etcd:
        return ["masters", "etcd"]
    return [group]


def _promoted_worker_count(plan: Plan, cluster: Cluster, arrow: str) -> Iterator[str]:
    """Yield the number of workers before and after, if workers become masters."""
    non_master_workers = cluster.working()
    workers = {host.name for host in non_master_workers}
    joining = {host.name for host in plan.joining}
    promoted = workers & joining
    if plan.adds_to == "masters" and promoted:
        staying = workers - promoted
        yield f"workers {len(workers)} {arrow} {len(staying)}"


def _changes_balancer_hosts(plan: Plan, cluster: Cluster) -> bool:
    """Return whether a master that joins or leaves is a load balancer too."""
    if plan.has_step(Tag.ADDS_BALANCER):
        return True
    # While no API server answers, a plan changes only the members of etcd.
    changes_only_etcd = plan.without_api
    if plan.removes_from != "masters" or changes_only_etcd:
        return False
    leaving = {host.name for host in plan.leaving}
    return any(host.name in leaving for host in cluster.loadbalancers)


def _balancer_count(plan: Plan, cluster: Cluster, arrow: str) -> str:
    """Return the number of load balancers before and after the plan."""
    before = {host.name for host in cluster.loadbalancers}
    leaving = {host.name for host in plan.leaving}
    after = before.union(plan.hosts_of(Tag.ADDS_BALANCER)) - leaving
    return f"load balancers {len(before)} {arrow} {len(after)}"


def _pool_counts(plan: PoolPlan, arrow: str) -> Iterator[str]:
    """Yield each size and limit of a managed cluster that the plan changes."""
    wants = plan.wants
    if wants.replacement:
        yield replacement_view.result(plan, wants.replacement, arrow)
        return
    if wants.masters is not None:
        yield f"masters {wants.before} {arrow} {wants.masters}"
    elif wants.servers:
        joining = [host for host in plan.hosts if host.name not in plan.present]
        yield f"pool {wants.name_of(wants.pool)} gets {format_count(len(joining), 'existing server')}"
    for subject in plan.hosts:
        if subject.what == "pool" and wants.size is not None:
            yield f"nodes of pool {subject.name} {wants.before} {arrow} {wants.size}"
    for pool, size in wants.sizes.items():
        before = wants.size_before_removal(pool)
        name = wants.name_of(pool)
        if before == size:
            yield f"pool {name} keeps its size of {size}"
        else:
            yield f"nodes of pool {name} {before} {arrow} {size}"
    if wants.autoscaling and wants.autoscaler == "disable":
        yield "autoscaling off"
    elif limits := wants.autoscaling:
        yield f"autoscaling {limits.min} to {limits.max} nodes" if limits.on else limits.display_name


def host_lines(view: ChangeView) -> Iterator[str]:
    """Yield a line for each host of the plan, with its remark; without --verbose, only for the first few hosts.

    If the plan sets the number of workers (it has a ``sizing``), also yield lines about the nodes that stay.
    """
    sizing: Sizing | None = getattr(view.plan, "sizing", None)
    command_specific_remarks = view.host_remarks()
    remarks = command_specific_remarks or _default_remarks(view.plan, sizing)
    hosts = view.listed_hosts()
    limit = len(hosts) if view.verbose else FEW
    for host in hosts[:limit]:
        remark = f": {remarks[host.name]}" if host.name in remarks else ""
        yield f"  {host.display_name}{remark}"
    omitted = [host.name for host in hosts[limit:]]
    if omitted:
        yield f"  and {view.format_hosts(omitted)}; --verbose lists them"
    # Only a plan that explains its choice of hosts also explains why the others stay.
    if sizing and remarks:
        yield from _staying_node_lines(sizing)


def _staying_node_lines(sizing: Sizing) -> Iterator[str]:
    """Yield how many nodes cannot leave although the requested size needs it, and the reasons why nodes stay."""
    unremovable_count = sizing.short
    if unremovable_count:
        yield f"  {unremovable_count} more should leave, and cannot"
    for reason in sizing.staying:
        yield f"  {reason}"
    if unremovable_count and sizing.options:
        yield f"  {sizing.way_to_remove_more}"


def _default_remarks(plan: AnyPlan, sizing: Sizing | None) -> Mapping[str, str]:
    """Return the remark to print after each host, by host name.

    In a replacement, the remark is "joins" or "leaves". If scaler chose the hosts, it is the reason for the choice.
    A new worker that was named gets its pool.
    """
    # Only a plan that both adds and removes hosts fills ``joins``.
    replacing_hosts = plan.joins
    if replacing_hosts:
        return {host.name: "leaves" if plan.is_leaving(host.name) else "joins" for host in plan.hosts}
    if sizing:
        return sizing.chosen
    if isinstance(plan, Plan) and plan.adds_to == "workers":
        return {host.name: f"pool {host.pool}" for host in plan.hosts if host.pool}
    return {}
