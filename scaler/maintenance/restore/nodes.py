"""Plan what a restore does to the nodes; the run compares them, since only then the restored data can be queried."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.ssh import on_each
from scaler.engine import history
from scaler.errors import ScalerError
from scaler.inventory import fenced
from scaler.maintenance.restore import recipe
from scaler.maintenance.restore.steps.nodes import REPAIR_NODES
from scaler.maintenance.restore.steps.observe import member_hosts
from scaler.model import coredns
from scaler.model.endpoints import join_host_port
from scaler.model.findings import Finding
from scaler.model.plans.plan import Plan
from scaler.model.plans.restored_nodes import RestoredNodes
from scaler.model.state import NO_CLUSTER
from scaler.model.summaries import host_list
from scaler.nodes.join import installed_node

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from scaler.engine.run_summary import Run
    from scaler.model.inventory import Cluster, Host
    from scaler.session.session import Session


def with_nodes(session: Session, plan: Plan, data_nodes: Collection[str] = ()) -> Plan:
    """Return ``plan`` with its effects on the nodes; ``data_nodes`` are the names of the Nodes in the restored data."""
    plan = _with_entries(session, plan)
    if not plan.has_step(REPAIR_NODES):
        return plan
    cluster = session.cluster
    runs = history.runs(cluster.name)
    members = {host.name for host in member_hosts(cluster)}
    removed = [*_removed_hosts(cluster, runs), *plan.leaving]
    restored = RestoredNodes(
        names=tuple(sorted(members.union(data_nodes).difference(plan.dead))),
        removed=tuple(sorted({host.name for host in removed} - members)),
        unfinished_runs=tuple(run.name for run in history.unfinished(runs)),
        former_endpoints=tuple(sorted(_former_endpoints(cluster, plan, runs, removed))),
    )
    has_own_dns = coredns.is_installed_by_scaler(cluster.settings)
    dns_nodes = tuple(sorted(members.difference(plan.dead))) if has_own_dns else ()
    warnings = (*plan.warnings, *_silent_workers(session, plan))
    return plan.model_copy(update={"restored_nodes": restored, "dns_nodes": dns_nodes, "warnings": warnings})


def _silent_workers(session: Session, plan: Plan) -> Iterator[Finding]:
    """Name the workers that cannot be compared with a snapshot; the run reuses the connections to the others."""
    if plan.restore is None or plan.restore.way != "snapshot":
        return
    results = on_each(session.cluster.working(), lambda host: installed_node.read(session.ssh, host))
    if silent := [name for name, result in results.items() if isinstance(result, ScalerError)]:
        yield Finding.impact(
            "workers-unreadable",
            f"these workers cannot be read, so their pod CIDRs cannot be compared: {host_list(silent)}; "
            "power them on first, or they may stay cordoned until you run add-node",
        )


def _with_entries(session: Session, plan: Plan) -> Plan:
    """Return ``plan`` with the removal of the lost hosts' names and routes, if this cluster has such entries."""
    if plan.removes_from != "masters":
        return plan
    cluster = session.cluster
    entries = session.installer.workers.entries_to_remove(cluster, NO_CLUSTER, plan.leaving)
    if entries is None:
        return plan
    masters = tuple(host.name for host in plan.reachable(cluster.masters))
    # Without the API, it is unknown which nodes are Ready.
    nodes = tuple(host.name for host in plan.reachable(member_hosts(cluster)))
    entries = entries.model_copy(update={"names_on": masters, "routes_on": nodes if entries.file else ()})
    return plan.model_copy(update={"entries": entries, "steps": recipe.with_entries_removed(plan.steps)})


def _removed_hosts(cluster: Cluster, runs: Sequence[Run]) -> Iterator[Host]:
    """Yield the hosts that were fenced or removed at some time."""
    for address, name in fenced.read(cluster).items():
        yield fenced.host_at(name, address)
    for run in runs:
        if isinstance(run.plan, Plan) and run.plan.removes_from in {"workers", "masters"}:
            yield from (host for host in run.plan.leaving if host.name in run.finished)


def _former_endpoints(cluster: Cluster, plan: Plan, runs: Sequence[Run], removed: Sequence[Host]) -> set[str]:
    """Return the endpoints that the cluster has left, and the API servers of the hosts that are no masters any more."""
    names: set[str] = set()
    for host in (*removed, *cluster.standby):
        names.update(host.aliases)
    for master in plan.reachable(cluster.masters):
        names.difference_update(master.aliases)
    former = {join_host_port(name, cluster.settings.api_server_port) for name in names}
    for run in runs:
        if isinstance(run.plan, Plan) and run.plan.endpoint:
            former.add(run.plan.endpoint.old)
    return former
