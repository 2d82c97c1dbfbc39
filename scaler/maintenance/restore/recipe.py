"""Restore a control plane: prove the data, stage it, stop, fence, swap the data, start, repair the Nodes, verify.

Every member gets the same data and the same new cluster ID, so all start together and none has to join.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.plan.recipes import add_node, only_if, together

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.etcd_data import Restore
    from scaler.model.inventory import Cluster
    from scaler.plan.plan import StepSpec

CHANGE = "restore"
# A new revision follows the clock, so that it is above those of all earlier restores, also of unknown ones.
_REVISIONS_PER_SECOND = 100_000
# The members may take this many writes between the reading of their revisions and their stop.
_MARGIN = 1_000_000
# Only for data that is ahead of the clock already: the clock needs almost three hours to catch up with this,
# and until then a restore without a readable member would lower the revision.
_FALLBACK_BUMP = 1_000_000_000


def new_revision(restore: Restore, highest: int) -> int:
    """Return the revision at which etcd continues, above the ``highest`` known one: clients then list all again."""
    by_clock = int(restore.began.timestamp()) * _REVISIONS_PER_SECOND
    return by_clock if by_clock > highest + _MARGIN else highest + _FALLBACK_BUMP


def new_balancers(cluster: Cluster, restore: Restore) -> list[str]:
    """Return the rebuilt master if all load balancers are lost, and it was one of them or can take the VIP."""
    names = {host.name for host in cluster.loadbalancers}
    lost = names and names <= {*restore.fenced.values(), *restore.rebuilt}
    return [n for n in restore.rebuilt if lost and n in restore.masters and (cluster.settings.vip or n in names)]


def data_steps(restore: Restore, done: str, *, fences: bool) -> tuple[StepSpec, ...]:
    """Return the steps before anything starts; an earlier run may have ``done`` the phase "staged" or "swapped"."""
    replaces = restore.way != "start"
    prepare = (
        *together(restore.rebuilt, "control_plane_installed"),
        *together([restore.source], *only_if(replaces, "data_proven")),
        *together(restore.members, *only_if(replaces, "data_staged")),
    )
    swap = (
        *together(restore.serving, *only_if(replaces, "control_plane_halted"), *only_if(fences, "lost_hosts_fenced")),
        *together(restore.members, *only_if(replaces, "data_swapped")),
    )
    return {"": prepare + swap, "staged": swap, "swapped": ()}[done]


def service_steps(
    cluster: Cluster, restore: Restore, lost: Sequence[str], early: Sequence[str], *, moves: bool, network: bool
) -> tuple[StepSpec, ...]:
    """Return the steps from the start of etcd; the ``lost`` hosts leave the inventory as soon as the API is back.

    The API servers of the ``early`` masters start first. Another master has booted during the outage, and needs one of
    them to set up its pod network, without which it could call no webhook.
    """
    first = restore.masters[:1]
    nodes = [name for name in restore.rebuilt if name in restore.masters]
    from_file = restore.way == "snapshot"
    # The data of a survivor can be old too.
    replaces = restore.way != "start"
    has_calico = cluster.settings.cni == "calico"
    return (
        *together(restore.members, "members_started"),
        *together(early, "api_servers_started"),
        *together(first, "lease_taken_over", *only_if(from_file, "old_journals_deleted")),
        *together(first, *only_if(replaces, "nodes_repaired", *only_if(has_calico, "pod_addresses_renewed"))),
        *together(restore.masters, "masters_started"),
        *together(new_balancers(cluster, restore), "vip_rebuilt"),
        *together(restore.rebuilt, "rebuilt_hosts_written"),
        *together(lost, *only_if(moves, "endpoint_moved"), "inventory_pruned", "lost_nodes_deleted"),
        *together(first, *only_if(replaces, "restored_objects_moved")),
        *together(first, *only_if(has_calico and (lost or from_file), "etcd_clients_updated")),
        *together(first, *only_if(replaces, "nodes_reconnected")),
        *add_node.join_steps(nodes, with_cni_step=network),
        *together(first, "restore_verified"),
        *together(restore.serving, "restore_finished"),
    )


def with_entries_removed(steps: Sequence[StepSpec]) -> tuple[StepSpec, ...]:
    """Return ``steps`` with the removal of the names and routes that other hosts have for the lost ones."""
    result: list[StepSpec] = []
    for spec in steps:
        result.append(spec)
        if spec.has("removes-from-inventory"):
            result += together(spec.hosts, "entries_removed")
    return tuple(result)
