"""Refuse a kubeconfig of another cluster: with it, no machine has a Node, so none would be drained."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING

from scaler.clients import pins
from scaler.cloud.machines import Machines, nodes_of
from scaler.errors import GuardError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.cloud.session import CloudSession
    from scaler.model.pools import Instance
    from scaler.model.state import Node


def must_have_own_nodes(
    session: CloudSession, instances: Sequence[Instance], nodes: Sequence[Node], machines: Machines | None = None
) -> None:
    """Raise GuardError if one of a pool's ``instances`` runs, and none of ``nodes`` is on a machine of any pool.

    A caller that has read all pools passes their ``machines``.
    """
    if all(each.state != "running" for each in instances) or nodes_of(instances, nodes):
        return
    if machines is None:
        machines = Machines(session.cloud, session.cloud.pools(), nodes)
    if any(nodes_of(machines.in_pool(pool), nodes) for pool in machines.pools.values()):
        return
    path = session.cluster.settings.admin_kubeconfig
    pin = pins.find(path)
    where = f"context {pin.identity.context} of {path}" if pin and pin.identity else path
    raise GuardError(
        f"no machine of cluster {session.name} has a node in {where}, so none can be drained",
        hint=f"check the current context: {shlex.join(['kubectl', f'--kubeconfig={path}', 'config', 'get-contexts'])}; "
        "only if it is right and no machine has joined, replace the pool, or scale it down with --provider-picks",
    )
