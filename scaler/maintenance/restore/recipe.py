"""Restore a control plane: prove the data, stage it, stop, fence, swap the data, start, repair the Nodes, verify.

Every member gets the same data and the same new cluster ID, so all start together and none has to join.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.control_plane.etcd.clients import UPDATE_ETCD_CLIENTS
from scaler.control_plane.steps.move_endpoint import MOVE_ENDPOINT
from scaler.maintenance.restore.rules import new_balancers
from scaler.maintenance.restore.steps.addresses import RENEW_POD_ADDRESSES
from scaler.maintenance.restore.steps.api_servers import START_API_SERVERS
from scaler.maintenance.restore.steps.data import PROVE_DATA, STAGE_DATA, SWAP_DATA
from scaler.maintenance.restore.steps.endpoint import MOVE_RESTORED_OBJECTS
from scaler.maintenance.restore.steps.fence import FENCE_LOST_HOSTS, REBUILD_VIP
from scaler.maintenance.restore.steps.finish import FINISH_RESTORE, VERIFY_RESTORE
from scaler.maintenance.restore.steps.kubelets import RECONNECT_NODES
from scaler.maintenance.restore.steps.nodes import REPAIR_NODES
from scaler.maintenance.restore.steps.records import (
    DELETE_LOST_NODES,
    DELETE_OLD_JOURNALS,
    TAKE_OVER_LEASE,
    WRITE_REBUILT_HOSTS,
)
from scaler.maintenance.restore.steps.services import (
    HALT_CONTROL_PLANE,
    INSTALL_CONTROL_PLANE,
    START_MASTERS,
    START_MEMBERS,
)
from scaler.model.plans.recipe import only_if, together
from scaler.model.plans.step import Tag
from scaler.nodes.join import recipe as join_node
from scaler.nodes.join.steps.entries import REMOVE_ENTRIES
from scaler.nodes.write_inventory import REMOVE_FROM_INVENTORY

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.etcd_data import Restore
    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import StepSpec

CHANGE = "restore"


def data_steps(restore: Restore, done: str, *, fences: bool) -> tuple[StepSpec, ...]:
    """Return the steps before anything starts; an earlier run may have ``done`` the phase "staged" or "swapped"."""
    replaces = restore.way != "start"
    prepare = (
        *together(restore.rebuilt, INSTALL_CONTROL_PLANE),
        *together([restore.source], *only_if(replaces, PROVE_DATA)),
        *together(restore.members, *only_if(replaces, STAGE_DATA)),
    )
    swap = (
        *together(restore.serving, *only_if(replaces, HALT_CONTROL_PLANE), *only_if(fences, FENCE_LOST_HOSTS)),
        *together(restore.members, *only_if(replaces, SWAP_DATA)),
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
        *together(restore.members, START_MEMBERS),
        *together(early, START_API_SERVERS),
        *together(first, TAKE_OVER_LEASE, *only_if(from_file, DELETE_OLD_JOURNALS)),
        *together(first, *only_if(replaces, REPAIR_NODES, *only_if(has_calico, RENEW_POD_ADDRESSES))),
        *together(restore.masters, START_MASTERS),
        *together(new_balancers(cluster, restore), REBUILD_VIP),
        *together(restore.rebuilt, WRITE_REBUILT_HOSTS),
        *together(lost, *only_if(moves, MOVE_ENDPOINT), REMOVE_FROM_INVENTORY, DELETE_LOST_NODES),
        *together(first, *only_if(replaces, MOVE_RESTORED_OBJECTS)),
        *together(first, *only_if(has_calico and (lost or from_file), UPDATE_ETCD_CLIENTS)),
        *together(first, *only_if(replaces, RECONNECT_NODES)),
        *join_node.join_steps(nodes, with_cni_step=network),
        *together(first, VERIFY_RESTORE),
        *together(restore.serving, FINISH_RESTORE),
    )


def with_entries_removed(steps: Sequence[StepSpec]) -> tuple[StepSpec, ...]:
    """Return ``steps`` with the removal of the names and routes that other hosts have for the lost ones."""
    result: list[StepSpec] = []
    for spec in steps:
        result.append(spec)
        if spec.matches(Tag.REMOVES_FROM_INVENTORY):
            result += together(spec.hosts, REMOVE_ENTRIES)
    return tuple(result)
