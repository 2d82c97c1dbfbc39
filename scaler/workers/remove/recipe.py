"""Remove workers: cordon all of them first, then drain, stop and reset them in batches.

    check that new pods start → cordon all nodes → take out of service, volumes detach → stop the kubelet
    → delete the Node → reset the host → write the inventory → [shut down all hosts]

The kubelet stops before its Node is deleted, or it would register itself again. The volumes detach before the kubelet
stops, since it is the kubelet that unmounts them. Until the Node is deleted, everything can be rolled back.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.drain import recipe as drain_recipe
from scaler.drain.steps.cordon import CORDON_NODES
from scaler.drain.steps.stop_kubelets import STOP_KUBELETS
from scaler.model.plans.plan import Plan
from scaler.model.plans.recipe import only_if, together
from scaler.model.plans.untouched import spare
from scaler.nodes.hooks import recipe as hooks
from scaler.nodes.join.steps.entries import REMOVE_ENTRIES
from scaler.nodes.join.steps.network import LEAVE_NETWORK
from scaler.nodes.leave.delete_nodes import DELETE_NODES
from scaler.nodes.leave.reset_hosts import RESET_HOSTS
from scaler.nodes.power.standby import POWER_OFF_HOSTS
from scaler.nodes.power.volumes import RELEASE_VOLUMES
from scaler.nodes.routed_masters import MOVE_ROUTES
from scaler.nodes.write_inventory import REMOVE_FROM_INVENTORY
lazy from scaler.model.plans.step import Step

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.model.drain import Drain
    from scaler.model.findings import Finding
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import NodeEntries, RecordedIdentity
    from scaler.model.plans.pods import Leaving

RESET = (RESET_HOSTS, REMOVE_ENTRIES, LEAVE_NETWORK)


class RequestedHosts(NamedTuple):
    """The hosts to remove, which of them are permanently lost, and requested names that are already removed.

    ``off`` are the permanently lost hosts that are confirmed to be powered off.
    """

    hosts: tuple[Host, ...]
    dead: tuple[str, ...] = ()
    absent: tuple[str, ...] = ()
    off: tuple[str, ...] = ()


def plan(  # noqa: PLR0913 - all but two are named
    cluster: Cluster,
    requested: RequestedHosts,
    *,
    identities: Mapping[str, RecordedIdentity],
    pods: Sequence[Leaving],
    drain: Drain,
    max_unavailable: int,
    warnings: Sequence[Finding] = (),
    network: bool = False,
    entries: NodeEntries | None = None,
) -> Plan:
    """Return the plan that removes the hosts; empty if all of them are removed already.

    With ``network`` the CNI keeps objects for removed nodes, which it does not delete itself. ``entries`` are
    the lines that other hosts may have about the removed nodes.
    """
    names = [host.name for host in requested.hosts]
    batches = [tuple(names[at : at + max_unavailable]) for at in range(0, len(names), max_unavailable)]
    steps = [*drain_recipe.pod_start_steps(names, pods, dead=requested.dead), *together(names, CORDON_NODES)]
    reset = (*drain_recipe.backend_deletion(cluster), *reset_steps(entries, network=network))
    for batch in batches:
        if entries and entries.without_node:
            steps += together(batch, MOVE_ROUTES)
        steps += drain_recipe.take_out(batch, stops=True)
        steps += together([name for name in batch if name in requested.off], RELEASE_VOLUMES)
        steps += together(batch, STOP_KUBELETS, DELETE_NODES, *reset, REMOVE_FROM_INVENTORY)
    kept_on = {*requested.dead, *(host.name for host in cluster.loadbalancers)}
    idle = [host.name for host in requested.hosts if host.off_on_standby and host.name not in kept_on]
    steps += together(idle, POWER_OFF_HOSTS)
    return Plan(
        change="remove-node",
        cluster=cluster.name,
        hosts=requested.hosts,
        steps=hooks.around(cluster, steps, "before-remove"),
        present=requested.absent,
        warnings=tuple(warnings),
        spared=spare(cluster, "nodes", "load balancers", "etcd"),
        untouched=entries.untouched if entries else "",
        on_failure="isolate",
        removes_from="workers",
        dead=requested.dead,
        drain=drain,
        identities=dict(identities),
        pods=tuple(pods),
        entries=entries,
    )


def reset_steps(entries: NodeEntries | None, *, network: bool) -> tuple[Step, ...]:
    """Return the reset of a host, then the steps that free its addresses: no pod may still use them by then."""
    return (RESET_HOSTS, *only_if(entries, REMOVE_ENTRIES), *only_if(network, LEAVE_NETWORK))
