"""Remove workers: cordon all of them first, then drain, stop and reset them in batches.

    check that new pods start → cordon all nodes → drain, volumes detach → stop the kubelet → delete the Node
    → reset the host → write the inventory

The kubelet stops before its Node is deleted, or it would register itself again. The volumes detach before the kubelet
stops, since it is the kubelet that unmounts them. Until the Node is deleted, everything can be rolled back.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.plan.plan import Plan, StepSpec

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from scaler.model.inventory import Cluster, Host
    from scaler.plan.plan import Drain, Entries, Seen
    from scaler.plan.pods import Leaving

CHECK = "pods_start"
EACH = ("nodes_drained", "kubelet_stopped", "nodes_deleted", "hosts_wiped", "inventory_pruned")
# The CNI's step comes after the reset: only when nothing of the node runs any more may another node get its addresses.
NETWORK = ("hosts_wiped", "network_left")


class Named(NamedTuple):
    """The hosts to remove, which of them are permanently lost, and requested names that are already removed."""

    hosts: tuple[Host, ...]
    dead: tuple[str, ...] = ()
    absent: tuple[str, ...] = ()


def plan(
    cluster: Cluster,
    named: Named,
    *,
    seen: Mapping[str, Seen],
    pods: Sequence[Leaving],
    drain: Drain,
    max_unavailable: int,
    warnings: Sequence[str] = (),
    network: bool = False,
) -> Plan:
    """Return the plan that removes the hosts; empty if all of them are removed already.

    With ``network`` the CNI keeps objects for removed nodes, which it does not delete itself.
    """
    names = [host.name for host in named.hosts]
    batches = [tuple(names[at : at + max_unavailable]) for at in range(0, len(names), max_unavailable)]
    steps = [*checked(names, pods, dead=named.dead)]
    steps += [StepSpec(step="nodes_cordoned", hosts=tuple(names))] if names else []
    steps += [StepSpec(step=step, hosts=batch) for batch in batches for step in with_network(EACH, network=network)]
    return Plan(
        change="remove-node",
        cluster=cluster.name,
        hosts=named.hosts,
        steps=tuple(steps),
        present=named.absent,
        warnings=tuple(warnings),
        untouched="masters, etcd, load balancers, and all other nodes",
        on_failure="isolate",
        leaves="workers",
        dead=named.dead,
        drain=drain,
        seen=dict(seen),
        pods=tuple(pods),
    )


def with_entries(plain: Plan, entries: Entries | None) -> Plan:
    """Return the plan that also deletes what other hosts have about the nodes, once these are reset."""
    if entries is None:
        return plain
    more = {"hosts_wiped": ("hosts_wiped", "entries_removed")}
    specs = (StepSpec(step=name, hosts=s.hosts) for s in plain.steps for name in more.get(s.step, [s.step]))
    untouched = entries.untouched if plain.leaves == "workers" else "on other hosts, every line that names no master"
    return plain.model_copy(update={"steps": (*specs,), "entries": entries, "untouched": untouched or plain.untouched})


def checked(names: Sequence[str], pods: Sequence[Leaving], *, dead: Collection[str] = ()) -> tuple[StepSpec, ...]:
    """Return the step that checks whether new pods start, for those of ``names`` whose pods move to other nodes."""
    moving = {pod.node for pod in pods if pod.starts_elsewhere} - set(dead)
    hosts = tuple(name for name in names if name in moving)
    return (StepSpec(step=CHECK, hosts=hosts),) if hosts else ()


def with_network(names: Sequence[str], *, network: bool) -> tuple[str, ...]:
    """Return the steps; ``network`` adds the step of the CNI after the reset of the host."""
    wiped, left = NETWORK
    return tuple(each for name in names for each in ((name, left) if network and name == wiped else (name,)))
