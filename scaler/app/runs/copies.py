"""Limit what a journal from the cluster can make scaler do to what this machine's inventory allows."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.app.control_plane import endpoint
from scaler.gateways import kube
from scaler.plan.plan import NodeEntries

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.app.session import Session
    from scaler.model.inventory import Cluster, Host
    from scaler.plan.plan import Plan

_NEW_NODE = {("joins", "workers"), ("joins", "masters")}
_NEW_MEMBER = {("joins", "masters"), ("joins", "etcd")}
_LEAVING = {("leaves", "workers"), ("leaves", "masters"), ("leaves", "etcd")}
# The steps that, or whose undo, would harm a host of another kind, and the changes that have them.
_CHANGES_WITH = {
    **dict.fromkeys(("nodes_registered", "worker_installed", "model_installed", "network_joined"), _NEW_NODE),
    **dict.fromkeys(("master_staged", "learner_added"), _NEW_MEMBER),
    **dict.fromkeys(("entries_added", "hooks_before_add", "hooks_after_add"), _NEW_NODE | _NEW_MEMBER),
    **dict.fromkeys(("hooks_before_remove", "hooks_after_remove", "hosts_powered_off"), _LEAVING),
    "apiserver_rehearsed": {("joins", "masters")},
    **dict.fromkeys(("balancers_without", "control_plane_stopped", "vip_moved"), frozenset({("leaves", "masters")})),
}


def why_unknown(cluster: Cluster, host: Host) -> str:
    """Return why ``host`` of such a journal may not be contacted; empty if the inventory has it."""
    known = cluster.hosts().get(host.name)
    if known is None:
        return f"{cluster.hosts_file} does not have {host.name} ({host.address})"
    if known.address != host.address:
        return f"{host.name} had address {host.address} in that run, {cluster.hosts_file} says {known.address}"
    return ""


def belongs_to(plan: Plan, step: str, host: str) -> bool:
    """Return whether the change that ``plan`` makes to ``host`` can have ``step``."""
    return step not in _CHANGES_WITH or plan.intent_for(host)[:2] in _CHANGES_WITH[step]


def why_not_undone(cluster: Cluster, plan: Plan, host: Host, begun: Sequence[str]) -> str:
    """Return why the steps that were ``begun`` on ``host`` may not be undone; empty if they may."""
    if why := why_unknown(cluster, host):
        return f"{why}; if the host is yours, put it under '{cluster.group_name('standby')}' with that address"
    direction, group = plan.intent_for(host.name)[:2]
    if foreign := [step for step in begun if not belongs_to(plan, step, host.name)]:
        return f"the journal in the cluster has the step {foreign[0]}, which is no part of this change"
    if direction == "leaves" and host.name not in {each.name for each in getattr(cluster, group)}:
        return f"it is not in '{cluster.group_name(group)}' in the inventory"
    control_plane = {each.name for each in (*cluster.masters, *(cluster.etcd if group == "etcd" else ()))}
    if direction == "joins" and group and host.name in control_plane:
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
