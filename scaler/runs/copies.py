"""Limit what a journal from the cluster can make scaler do to what this machine's inventory allows."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.control_plane import endpoint
from scaler.model.plans.plan import NodeEntries

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan
    from scaler.session.session import Session


def why_unknown(cluster: Cluster, host: Host) -> str:
    """Return why ``host`` of such a journal may not be contacted; empty if the inventory has it."""
    known = cluster.hosts().get(host.name)
    if known is None:
        return f"{cluster.hosts_file} does not have {host.name} ({host.address})"
    if known.address != host.address:
        return f"{host.name} had address {host.address} in that run, {cluster.hosts_file} says {known.address}"
    return ""


def why_not_undone(cluster: Cluster, plan: Plan, host: Host) -> str:
    """Return why the inventory forbids a rollback of ``plan`` on ``host``; empty if it does not."""
    if why := why_unknown(cluster, host):
        return f"{why}; if the host is yours, put it under '{cluster.group_name('standby')}' with that address"
    direction, group = plan.intent_for(host.name)[:2]
    if direction == "leaves" and host.name not in {each.name for each in getattr(cluster, group)}:
        return f"it is not in '{cluster.group_name(group)}' in the inventory"
    control_plane = {each.name for each in (*cluster.masters, *(cluster.etcd if group == "etcd" else ()))}
    if direction == "joins" and group not in {"", "loadbalancers"} and host.name in control_plane:
        return "it is part of the control plane in the inventory"
    return ""


def from_inventory(session: Session, plan: Plan) -> Plan:
    """Return ``plan`` with the hosts, files and endpoints of the inventory, and without hosts that it lacks."""
    cluster = session.cluster
    known = cluster.hosts()
    hosts = tuple(known[host.name] for host in plan.hosts if not why_unknown(cluster, host))
    entries = plan.entries
    if entries and plan.joining:
        found = session.installer.workers.entries_to_remove(cluster, kube.inspect(session.kube), hosts)
        entries = (found or NodeEntries()).model_copy(update={"names_on": entries.names_on})
    moves = tuple(move for move in plan.endpoint_moves if endpoint.leaves_master(cluster, move))
    return plan.model_copy(update={"hosts": hosts, "entries": entries, "endpoint_moves": moves})
