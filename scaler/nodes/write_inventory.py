"""Write the inventory as the last step, atomically and with its comments kept."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine.host_context import hosts_except
from scaler.inventory import groups as inventory_groups
from scaler.inventory import installers, writing
from scaler.inventory.installers.base import RoleChange
from scaler.model.plans.step import NoUndo, Tag

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures

_NOT_EDITED = "Record the change in the journal; the inventory has it already, and is not edited."


class WriteInventory(NoUndo):
    """Ensure that the inventory has the hosts in their group."""

    name = "inventory_written"
    title = "Write the inventory"
    phase = "Finish"
    words = "write the inventory"
    tags = (Tag.ADDS_TO_INVENTORY,)
    completes_join = ("etcd", "masters", "workers")

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        if plan.applies_inventory:
            return [_NOT_EDITED]
        return [f"Add the host to the group '{plan.adds_to}' of the inventory."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Write the hosts into the inventory's file, and into the run's copy of the cluster."""
        cluster = context.cluster
        digest = move_hosts(cluster, hosts, context.plan.adds_to, write=True)
        groups = _joined_groups(context.plan, cluster)
        if "etcd" in groups:
            # The etcd client must know the new members: a later step of this run may remove the only old member.
            context.etcd = context.etcd.including(hosts)
        # The steps for the next host of this run need the updated cluster.
        # With the old digest, the next write would refuse the file as changed by someone else.
        update: dict[str, object] = {"hosts_digest": digest}
        for group in groups:
            # Cluster has one field for each inventory group, with the group's name.
            old_members = getattr(cluster, group)
            members_by_name = {host.name: host for host in (*old_members, *hosts)}
            update[group] = tuple(members_by_name.values())
        context.cluster = cluster.model_copy(update=update)
        return {}


def _joined_groups(plan: Plan, cluster: Cluster) -> set[str]:
    """Return the groups that the hosts of ``plan`` join; a master can also be an etcd member and a load balancer."""
    groups: set[str] = {plan.adds_to}
    if plan.adds_to == "masters" and cluster.has_stacked_etcd:
        groups.add("etcd")
    # plan.batches returns one item for each step that has the given tag.
    has_step_that_adds_balancer = plan.has_step(Tag.ADDS_BALANCER)
    if has_step_that_adds_balancer:
        groups.add("loadbalancers")
    return groups


def check_additions(plan: Plan, cluster: Cluster) -> None:
    """Raise InputError if the inventory cannot be written once the hosts of ``plan`` have joined."""
    names_to_add = set(plan.hosts_of(Tag.ADDS_TO_INVENTORY))
    hosts = [host for host in plan.hosts if host.name in names_to_add]
    if hosts:
        # With write=False, this only raises the error that the edit would.
        move_hosts(cluster, hosts, plan.adds_to, write=False)


def move_hosts(cluster: Cluster, hosts: Sequence[Host], group: str, *, write: bool) -> str:
    """Move ``hosts`` to ``group`` and return the file's digest; without ``write``, only check that this is possible.

    If the tool that installed the cluster uses the same inventory file, a new host gets the entry that this tool needs.
    """
    if cluster.listed:
        return cluster.hosts_digest
    tool = installers.tool_of(cluster)
    if tool is None or not installers.is_shared(cluster, tool):
        return writing.move(cluster, hosts, group, write=write)
    return writing.move(
        cluster,
        hosts,
        group,
        write=write,
        # The tool builds the inventory entry of a host that joins in the role of this group.
        entry=lambda host: tool.entry(RoleChange(host, joins=True, roles=(group,))),
    )


WRITE_INVENTORY = WriteInventory()


class RemoveFromInventory(NoUndo):
    """Ensure that the inventory does not list the hosts in the groups that they left."""

    name = "inventory_pruned"
    title = "Remove hosts from the inventory"
    phase = "Finish"
    words = "write the inventory"
    tags = (Tag.ENDS_MEMBERSHIP, Tag.REMOVES_FROM_INVENTORY)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        if plan.applies_inventory:
            return [_NOT_EDITED]
        if plan.removes_from == "loadbalancers":
            return ["Remove the host from the group 'loadbalancers' of the inventory; it keeps its other roles."]
        if plan.dead:
            return ["Delete the host from the inventory."]
        return [f"Move the host from '{plan.removes_from}' to 'standby' in the inventory."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Write the file."""
        cluster = context.cluster
        existing, dead = _kept_and_deleted(context.plan, cluster, hosts)
        groups = _groups_to_leave(context.plan, cluster)
        digest = cluster.hosts_digest if cluster.listed else writing.leave(cluster, existing, dead, groups)
        out = {host.name for host in hosts}
        lost = {host.name for host in dead}
        # The steps for the next host of this run need the updated cluster.
        update = {
            name: tuple(h for h in getattr(cluster, name) if h.name not in (out if name in groups else lost))
            for name in inventory_groups.GROUPS
        }
        kept = {host.name for name in inventory_groups.GROUPS for host in update[name]}
        update["standby"] = (*update["standby"], *(host for host in existing if host.name not in kept))
        context.cluster = cluster.model_copy(update={"hosts_digest": digest, **update})
        return {}


def check_removals(plan: Plan, cluster: Cluster) -> None:
    """Raise InputError if the inventory cannot be written once the hosts of ``plan`` have left."""
    names_to_remove = set(plan.hosts_of(Tag.REMOVES_FROM_INVENTORY))
    hosts = [host for host in plan.hosts if host.name in names_to_remove]
    if hosts and not cluster.listed:
        # A removed host stays in the file, as a standby host or in its other groups. Only a lost host is deleted.
        kept_in_file, deleted_from_file = _kept_and_deleted(plan, cluster, hosts)
        groups_to_remove_from = _groups_to_leave(plan, cluster)
        # writing.leave removes hosts from groups. With write=False it only raises the error that the edit would.
        writing.leave(cluster, kept_in_file, deleted_from_file, groups_to_remove_from, write=False)


def _kept_and_deleted(plan: Plan, cluster: Cluster, hosts: Sequence[Host]) -> tuple[list[Host], list[Host]]:
    """Split ``hosts``; a lost load balancer with another role stays, since another command has to remove that role."""
    others = (*cluster.masters, *cluster.etcd, *cluster.workers) if plan.removes_from == "loadbalancers" else ()
    deleted = set(plan.dead) - {host.name for host in others}
    return hosts_except(hosts, deleted), [host for host in hosts if host.name in deleted]


def _groups_to_leave(plan: Plan, cluster: Cluster) -> tuple[str, ...]:
    """Return the groups that the hosts of ``plan`` leave."""
    if plan.removes_from == "masters":
        if cluster.has_stacked_etcd:
            return ("masters", "etcd", "workers", "loadbalancers")
        return ("masters", "workers", "loadbalancers")
    return (plan.removes_from or "workers",)


REMOVE_FROM_INVENTORY = RemoveFromInventory()
