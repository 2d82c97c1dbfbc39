"""Describe a restore: its data, what is lost, and its changes on hosts."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.engine.change_view import NO_ROLLBACK, ChangeView
from scaler.errors import ScalerError
from scaler.maintenance.restore.rules import new_balancers
from scaler.maintenance.restore.steps.addresses import RENEW_POD_ADDRESSES
from scaler.maintenance.restore.steps.data import SWAP_DATA
from scaler.maintenance.restore.steps.endpoint import MOVE_RESTORED_OBJECTS
from scaler.maintenance.restore.steps.fence import FENCE_LOST_HOSTS
from scaler.maintenance.restore.steps.guard import snapshot_command
from scaler.maintenance.restore.steps.nodes import REPAIR_NODES
from scaler.maintenance.restore.steps.services import HALT_CONTROL_PLANE
from scaler.model.plans.step import Tag

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator
    from datetime import datetime

    from scaler.engine.change_view import PlannedEdit
    from scaler.engine.run import Outcome
    from scaler.model.etcd_data import Restore
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan


class RestoreView(ChangeView):
    """The view of restore."""

    plan: Plan

    @property
    def _restore(self) -> Restore:
        if self.plan.restore is None:
            raise ScalerError("internal error: the plan has no restore")
        return self.plan.restore

    def next_commands(self, run: str, begun: Collection[str]) -> str | None:
        """Name the snapshot until the swap has begun: a resume does not replace data that a quorum serves."""
        restore = self.plan.restore
        awaits_swap = self.plan.has_step(SWAP_DATA) and SWAP_DATA.name not in begun
        if not (restore and restore.snapshot and awaits_swap):
            return None
        hint = f"restore again, which loses all writes since the snapshot: {snapshot_command(restore)}"
        if HALT_CONTROL_PLANE.name in begun:
            return hint
        return f"{hint}; or, if etcd serves and is to keep its data: scaler runs abandon {run}"

    def result(self, cluster: Cluster, arrow: str) -> Iterator[str]:
        """Yield the way of the restore, and the numbers that it changes."""
        restore = self._restore
        ways = {
            "start": "the members start with their own data",
            "survivor": f"etcd continues from the data of {restore.source}",
            "snapshot": "etcd goes back to a snapshot",
        }
        yield ways[restore.way]
        lost = {host.name for host in self.plan.leaving}
        groups = {"masters": (cluster.masters, restore.masters), "etcd members": (cluster.etcd, restore.members)}
        for label, (listed, serving) in groups.items():
            before = {host.name for host in listed}
            after = before.union(serving) - lost
            if after != before:
                yield f"{label} {len(before)} {arrow} {len(after)}"

    def host_remarks(self) -> dict[str, str]:
        """Return what becomes of each host of the plan."""
        return {host.name: self._role_of(host) for host in self.plan.hosts}

    def _role_of(self, host: Host) -> str:
        if self.plan.removes(host):
            return "permanently lost; is fenced and removed"
        if host.name in self._restore.rebuilt:
            return "is rebuilt"
        if host.name not in self._restore.members:
            return "its API server is started"
        return "is started" if self._restore.way == "start" else "gets the restored data"

    def notes(self) -> Iterator[str]:
        """Yield how old the data is, and what is lost."""
        restore = self._restore
        if restore.revision:
            source = restore.snapshot or f"the member on {restore.source}"
            yield f"Data: {source}, revision {restore.revision}, {_age(restore.written, restore.began)}"
        losses = {
            "start": "nothing",
            "survivor": f"only writes that had not reached {restore.source}",
            "snapshot": "all writes since then. Pods that the snapshot lacks are deleted; volumes do not go back",
        }
        yield f"Lost: {losses[restore.way]}"

    def edits(self, cluster: Cluster, common: Iterable[PlannedEdit]) -> Iterator[PlannedEdit]:
        """Add the changes of etcd's data, of the fence and of the Nodes."""
        plan = self.plan
        restore = self._restore
        yield restore.needs_tool, "install etcdutl beside etcd"
        halted = [name for name in plan.hosts_of(Tag.HALTS_CONTROL_PLANE) if name not in restore.rebuilt]
        yield halted, "stop the control plane; the API is down until it starts again"
        swapped = [name for name in plan.hosts_of(SWAP_DATA) if name not in restore.rebuilt]
        yield swapped, f"keep etcd's old data as member{restore.suffix} in its data directory"
        if plan.has_step(FENCE_LOST_HOSTS):
            yield from _fence_edits(plan, restore, cluster)
        yield new_balancers(cluster, restore), "configure and start the load balancer, and take the VIP if there is one"
        yield from _node_edits(plan, cluster)
        yield from common

    def rollback(self) -> str:
        """Return that no step is undone."""
        return NO_ROLLBACK

    def result_data(self, outcome: Outcome | None) -> dict[str, Any]:
        """Return the rebuilt hosts as the only added ones."""
        succeeded = outcome.succeeded if outcome else ()
        return {"added": [name for name in succeeded if name in self._restore.rebuilt]}


def _fence_edits(plan: Plan, restore: Restore, cluster: Cluster) -> Iterator[PlannedEdit]:
    """Yield the changes that keep the lost hosts out of the cluster."""
    if cluster.settings.vip:
        balancers = [host.name for host in plan.reachable(cluster.loadbalancers)]
        yield balancers, "raise Keepalived's priority, if another load balancer does not answer"
    fencing = plan.hosts_of(FENCE_LOST_HOSTS)
    lost = ", ".join(restore.fenced.values())
    if not lost:
        yield fencing, "lift the fence against the members that have returned"
        return
    yield fencing, f"drop connections from {lost} (scaler-fence.service)"
    if restore.way != "start":
        yield restore.masters, f"remove {lost} from --etcd-servers"
    yield ["this machine"], f"delete {lost} from the inventory, and list them in fenced.txt beside it"


def _age(written: datetime | None, now: datetime) -> str:
    if written is None:
        return "of unknown age"
    minutes = max(0, int((now - written).total_seconds()) // 60)
    parts = {"d": minutes // 1440, "h": minutes // 60 % 24, "min": minutes % 60}
    age = " ".join(f"{count} {unit}" for unit, count in parts.items() if count) or "less than a minute"
    return f"last written on {written:%Y-%m-%d %H:%M:%S} UTC, {age} ago"


def _node_edits(plan: Plan, cluster: Cluster) -> Iterator[PlannedEdit]:
    names = plan.restored_nodes.names if plan.restored_nodes else ()
    listed = {host.name for host in (*cluster.masters, *cluster.workers)}
    members = [name for name in names if name in listed]
    if plan.has_step(REPAIR_NODES):
        yield members, "if its Node is missing or does not match the host: create it, restart the kubelet, test it"
        unlisted = [name for name in names if name not in listed]
        yield unlisted, "if no kubelet runs there: delete or cordon its restored Node"
    if plan.has_step(RENEW_POD_ADDRESSES):
        yield members, "restart the pods whose addresses the CNI's restored records lack"
    if plan.has_step(MOVE_RESTORED_OBJECTS):
        yield members, "restart the system's pods whose restored settings have a former API endpoint"
