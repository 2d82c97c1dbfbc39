"""Bring the Lease, the shared journals, the Nodes and the inventory in line with the restored control plane."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.kube import KubeError, applied, journals, lease, nodes, pods, resources
from scaler.clients.kube.lease import LeaseChangedError
from scaler.engine.host_context import hosts_except
from scaler.maintenance.restore.rules import new_balancers
from scaler.maintenance.restore.steps.data import restore_of
from scaler.model.findings import Finding
from scaler.model.plans.plan import RecordedIdentity
from scaler.model.plans.step import NoUndo, Tag
from scaler.nodes.join.steps.network import LEAVE_NETWORK
from scaler.nodes.leave.delete_nodes import delete_related
from scaler.nodes.write_inventory import move_hosts

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.kube.applied import AppliedRecord
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures


class TakeOverLease(NoUndo):
    """Ensure that this run holds the Lease: an earlier holder has not renewed it during the outage, and must stop."""

    name = "lease_taken_over"
    title = "Take over the Lease"
    phase = "Start"
    words = "take the Lease"
    tags = (Tag.ACTS_ELSEWHERE,)
    description = ("Release the Lease that the data has, and take it; until then only this machine is locked.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Release the Lease, and take it."""
        del hosts
        if held := lease.inspect(context.kube):
            with suppress(LeaseChangedError):
                lease.free(context.kube, held)
        context.take_lease()
        return {}


class DeleteOldJournals(NoUndo):
    """Ensure that no journal of the snapshot counts as an unfinished run, or as a change that the inventory lacks."""

    name = "old_journals_deleted"
    title = "Delete the snapshot's outdated journals"
    phase = "Start"
    words = "delete outdated journals"
    tags = (Tag.ACTS_ELSEWHERE, Tag.DROPS_OLD_RECORDS)
    description = ("Delete the shared journals that are unfinished or outdated; each machine keeps its own.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Delete their Secrets: the journals that ended or corrected them were lost."""
        del hosts
        for run, each in journals.list_stored(context.kube).items():
            summary = each.summary
            outdated = each.needed or not _matches_inventory(context, summary)
            if outdated and summary.order < restore_of(context).began and run not in context.runs:
                journals.delete(context.kube, run)
        try:
            applied.update(context.kube, partial(_without_outdated, context))
        except KubeError as e:
            # A webhook for Secrets may not run yet.
            message = f"the cluster has the snapshot's record of what was applied: {e.message}"
            context.warn(Finding.note("applied-record-kept", message))
        message = "the snapshot does not say which settings the hosts have, so a job may refuse to apply the inventory"
        fix = "run this once by hand, with the current inventory: scaler apply"
        context.warn(Finding.action("applied-settings-unknown", message, fix=fix))
        return {}


def _without_outdated(context: StepContext, record: AppliedRecord) -> AppliedRecord:
    """Return what still holds of the snapshot's record; the hosts keep the settings that they got after it."""
    runs = {run: summary for run, summary in record.runs.items() if _matches_inventory(context, summary)}
    return record.with_gap().model_copy(update={"runs": runs})


def _matches_inventory(context: StepContext, summary: journals.JournalSummary) -> bool:
    """Return whether a run's changes of the inventory still hold; other machines check their inventory by them."""
    lost_or_rebuilt = {*context.plan.dead, *restore_of(context).rebuilt}
    for change in summary.inventory:
        listed = {host.name for host in getattr(context.cluster, change.group)}
        for name in change.hosts:
            is_listed = name in listed
            if is_listed != change.joins or name in lost_or_rebuilt:
                return False
    return not summary.endpoint


class WriteRebuiltHosts(NoUndo):
    """Ensure that the inventory has each rebuilt host in the groups of its roles."""

    name = "rebuilt_hosts_written"
    title = "Write the new hosts into the inventory"
    phase = "Finish"
    words = "write the inventory"
    tags = (Tag.ADDS_TO_INVENTORY,)
    description = ("Move the host from 'standby' to its groups in the inventory.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Write the file."""
        restore = restore_of(context)
        balancers = new_balancers(context.cluster, restore)
        for group, names in (("masters", restore.masters), ("etcd", restore.members), ("loadbalancers", balancers)):
            cluster, new = context.cluster, [host for host in hosts if host.name in names]
            if new:
                digest = move_hosts(cluster, new, group, write=True)
                listed = (*hosts_except(getattr(cluster, group), names), *new)
                standby = tuple(hosts_except(cluster.standby, names))
                context.cluster = cluster.model_copy(update={"hosts_digest": digest, group: listed, "standby": standby})
        return {}


class DeleteLostNodes(NoUndo):
    """Ensure that the lost hosts have no Node and no pod, so that their pods start elsewhere at once."""

    name = "lost_nodes_deleted"
    title = "Delete the Nodes of the lost hosts"
    phase = "Finish"
    words = "delete the lost Nodes"
    description = ("Delete the Node with its pods and the CNI's objects, and deny its kubelet a new Node.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Delete the Nodes first, so that no replacement of a pod is scheduled there."""
        names = [host.name for host in hosts]
        # An adopted cluster denies a lost host its Node by the machine ID.
        known = {n.name: RecordedIdentity(machine_id=n.status.info.machine_id) for n in nodes(context.kube, names)}
        context.kube.delete(resources.NODES, names)
        for host in hosts:
            pods.end_at_once(context.kube, pods.on_node(context.kube, host.name))
        delete_related(replace(context, plan=context.plan.model_copy(update={"identities": known})), hosts)
        return LEAVE_NETWORK.apply(context, hosts)


TAKE_OVER_LEASE, DELETE_OLD_JOURNALS = TakeOverLease(), DeleteOldJournals()
WRITE_REBUILT_HOSTS, DELETE_LOST_NODES = WriteRebuiltHosts(), DeleteLostNodes()
