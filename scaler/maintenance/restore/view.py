"""Describe a restore: its data, what is lost, and its changes on hosts."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.maintenance.restore.recipe import new_balancers
from scaler.model.inventory import Cluster
from scaler.plan.plan import Plan

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence
    from datetime import datetime

    from scaler.model.etcd_data import Restore
    from scaler.plan.catalog.steps import Tag
    from scaler.plan.plan import AnyPlan

_REPLACING: tuple[Tag, Tag] = ("halts-control-plane", "swaps-data")


def result(plan: AnyPlan, cluster: object, arrow: str) -> list[str]:
    """Return the way of a restore, and the numbers that it changes; nothing for another plan."""
    if not (isinstance(plan, Plan) and isinstance(cluster, Cluster) and (restore := plan.restore)):
        return []
    ways = {
        "start": "the members start with their own data",
        "survivor": f"etcd continues from the data of {restore.source}",
        "snapshot": "etcd goes back to a snapshot",
    }
    parts, lost = [ways[restore.way]], {host.name for host in plan.leaving}
    groups = {"masters": (cluster.masters, restore.masters), "etcd members": (cluster.etcd, restore.members)}
    for what, (group, serving) in groups.items():
        before = {host.name for host in group}
        if (after := before.union(serving) - lost) != before:
            parts.append(f"{what} {len(before)} {arrow} {len(after)}")
    return parts


def roles(plan: Plan, restore: Restore) -> dict[str, str]:
    """Return what becomes of each host of the plan."""
    kept = "is started" if restore.way == "start" else "gets the restored data"
    found = {host.name: kept if host.name in restore.members else "its API server is started" for host in plan.hosts}
    found |= dict.fromkeys(restore.rebuilt, "is rebuilt")
    return found | {host.name: "permanently lost; is fenced and removed" for host in plan.leaving}


def notes(restore: Restore) -> Iterator[str]:
    """Yield how old the data is, and what is lost."""
    if restore.revision:
        source = restore.snapshot or f"the member on {restore.source}"
        yield f"Data: {source}, revision {restore.revision}, {_age(restore.written, restore.began)}"
    yield {
        "start": "Lost: nothing",
        "survivor": f"Lost: only writes that had not reached {restore.source}",
        "snapshot": "Lost: all writes since then. Pods that the snapshot lacks are deleted; volumes do not go back",
    }[restore.way]


def result_notes(measures: Mapping[str, Any]) -> Iterator[str]:
    """Yield what a restore has repaired, and where the old data is; nothing for another run."""
    for name, repairs in sorted(measures.get("node_repairs", {}).items()):
        yield f"{name}: {'; '.join(repairs)}"
    for name, paths in sorted(measures.get("old_data", {}).items()):
        yield f"{name} keeps etcd's old data, with all Secrets, until you delete {' and '.join(paths)}"


def _age(written: datetime | None, now: datetime) -> str:
    if written is None:
        return "of unknown age"
    minutes = max(0, int((now - written).total_seconds()) // 60)
    parts = {"d": minutes // 1440, "h": minutes // 60 % 24, "min": minutes % 60}
    age = " ".join(f"{count} {unit}" for unit, count in parts.items() if count) or "less than a minute"
    return f"last written on {written:%Y-%m-%d %H:%M:%S} UTC, {age} ago"


def changes(plan: Plan, cluster: Cluster) -> Iterator[tuple[Sequence[str], str]]:
    """Yield each change of hosts, after the names of these hosts."""
    fencing = dict.fromkeys(host.name for host in plan.reachable((*cluster.masters, *cluster.etcd)))
    yield (
        list(fencing) if plan.batches("updates-fence") else (),
        "update the rules of scaler-fence.service",
    )
    restore = plan.restore
    if restore is None:
        return
    yield restore.needs_tool, "install etcdutl beside etcd"
    halted, swapped = ([name for name in plan.hosts_of(tag) if name not in restore.rebuilt] for tag in _REPLACING)
    yield halted, "stop the control plane; the API is down until it starts again"
    yield swapped, f"keep etcd's old data as member{restore.suffix} in its data directory"
    if plan.batches("fences-lost-hosts"):
        lost = ", ".join(restore.fenced.values())
        balancers = [host.name for host in plan.reachable(cluster.loadbalancers)] if cluster.settings.vip else []
        yield balancers, "raise Keepalived's priority, if another load balancer does not answer"
        if lost:
            yield plan.hosts_of("fences-lost-hosts"), f"drop connections from {lost} (scaler-fence.service)"
            yield restore.masters if restore.way != "start" else (), f"remove {lost} from --etcd-servers"
            yield ["this machine"], f"delete {lost} from the inventory, and list them in fenced.txt beside it"
        else:
            yield plan.hosts_of("fences-lost-hosts"), "lift the fence against the members that have returned"
    yield new_balancers(cluster, restore), "configure and start the load balancer, and take the VIP if there is one"
    yield from _node_changes(plan, cluster)


def _node_changes(plan: Plan, cluster: Cluster) -> Iterator[tuple[Sequence[str], str]]:
    names = plan.restored_nodes.names if plan.restored_nodes else ()
    listed = {host.name for host in (*cluster.masters, *cluster.workers)}
    members = [name for name in names if name in listed]
    if plan.batches("repairs-nodes"):
        yield members, "if its Node is missing or does not match the host: create it, restart the kubelet, test it"
        unlisted = [name for name in names if name not in listed]
        yield unlisted, "if no kubelet runs there: delete or cordon its restored Node"
    if plan.batches("renews-pod-addresses"):
        yield members, "restart the pods whose addresses the CNI's restored records lack"
    if plan.batches("moves-restored-objects"):
        yield members, "restart the system's pods whose restored settings have a former API endpoint"
