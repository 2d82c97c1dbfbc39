"""Find the machine that a Node of a managed cluster runs on, and refuse where that is not clear."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.cloud import zones
from scaler.errors import GuardError, InputError
from scaler.model.findings import Finding
from scaler.model.plans.pool_plan import NodeMachine

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

    from scaler.cloud.providers import Cloud
    from scaler.model.pools import Instance, Pool
    from scaler.model.state import Node

_PREPAID = "it is prepaid, so the cloud does not terminate it"


class _PoolRemoval(NamedTuple):
    """The machines of a pool that are not leaving yet, and those to remove, in the order of their removal."""

    pool: Pool
    present: list[Instance]
    to_remove: list[Instance]


class Machines:
    """The machines of ``pools`` and the cluster's ``nodes``; each pool's machines are read once."""

    def __init__(self, cloud: Cloud, pools: Iterable[Pool], nodes: Sequence[Node]) -> None:
        self.pools = {pool.id: pool for pool in pools}
        self._cloud = cloud
        self._nodes = nodes
        self._node_by_name = {node.name: node for node in nodes}
        self._by_pool_id: dict[str, tuple[Instance, ...]] = {}

    def in_pool(self, pool: Pool) -> tuple[Instance, ...]:
        """Return the machines of ``pool``."""
        if pool.id not in self._by_pool_id:
            self._by_pool_id[pool.id] = self._cloud.instances(pool)
        return self._by_pool_id[pool.id]

    def find(self, name: str, known: NodeMachine | None = None) -> NodeMachine | None:
        """Return the machine of the Node ``name``, or the machine with that ID; None if neither exists.

        ``known`` is the machine that an earlier run found. If it no longer exists, it was removed since then, so no
        other machine can be the Node's.
        """
        node = self._node_by_name.get(name)
        return self._of_node(node, known) if node else self._of_deleted_node(name, known)

    def _of_node(self, node: Node, known: NodeMachine | None) -> NodeMachine:
        """Return the machine of ``node``; its ``instance`` is empty if the machine no longer exists."""
        pool = pool_of_node(node, self.pools.values())
        if pool is None:
            raise InputError(
                f"{node.name} belongs to no pool of this cluster",
                hint=f"pools: {', '.join(p.name for p in self.pools.values())}",
            )
        instance = next((each for each in self.in_pool(pool) if runs_on(each, node)), None)
        if instance is None:
            if not known:
                must_match_nodes(pool, self.in_pool(pool), [node], self._nodes)
            return NodeMachine(pool=pool.id, instance="")
        if known and known.terminating and known.instance == instance.id:
            return known
        return NodeMachine.from_instance(pool, instance)

    def _of_deleted_node(self, name: str, known: NodeMachine | None) -> NodeMachine | None:
        """Return the machine of a deleted Node, by the Node's name or the machine's ID; None if it no longer exists.

        Raises GuardError if it may be one of the machines that run without a Node.
        """
        if known:
            pool = self.pools.get(known.pool)
            still_exists = pool and any(each.id == known.instance for each in self.in_pool(pool))
            return known if still_exists else None
        without_node = []
        for pool in self.pools.values():
            node_by_id = nodes_of(self.in_pool(pool), self._nodes)
            for each in self.in_pool(pool):
                node = node_by_id.get(each.id)
                if node and each.id == name:
                    raise InputError(f"{name} is the machine of node {node.name}", hint=f"use the name {node.name}")
                if not node and each.state != "leaving" and name in {each.id, each.node}:
                    return NodeMachine.from_instance(pool, each)
                if not node and each.state == "running":
                    without_node.append(each.id)
        if without_node:
            raise GuardError(
                f"there is no node {name}, and its machine may still run: {', '.join(without_node)} has no node",
                hint="wait until all machines have joined, or terminate one by its ID: "
                f"scaler remove-node {without_node[0]}",
            )
        return None

    def in_order(self, leaving: Mapping[str, NodeMachine]) -> dict[str, NodeMachine]:
        """Return ``leaving`` in an order that keeps the zones of each pool even while its machines leave."""
        names = {machine.instance: name for name, machine in leaving.items() if machine.instance}
        ordered = [name for name, machine in leaving.items() if not machine.instance]
        for _, present, to_remove in self._by_pool(leaving):
            ordered += [names[each.id] for each in zones.fullest_first(to_remove, present, len(to_remove))]
        return {name: leaving[name] for name in ordered}

    def crowded(self, leaving: Mapping[str, NodeMachine]) -> Iterator[tuple[Pool, list[str]]]:
        """Yield each pool whose zones are uneven without ``leaving``, with the nodes of its fuller zones."""
        for pool, present, to_remove in self._by_pool(leaving):
            staying = [each for each in present if each not in to_remove]
            if machines := zones.crowded(pool, present, staying):
                yield pool, [node.name for node in nodes_of(machines, self._nodes).values()]

    def _by_pool(self, leaving: Mapping[str, NodeMachine]) -> Iterator[_PoolRemoval]:
        for pool_id in dict.fromkeys(machine.pool for machine in leaving.values() if machine.instance):
            pool = self.pools[pool_id]
            by_id = {each.id: each for each in self.in_pool(pool)}
            to_remove = [by_id[machine.instance] for machine in leaving.values() if machine.instance in by_id]
            yield _PoolRemoval(pool, not_leaving(by_id.values()), to_remove)


def counted(instances: Iterable[Instance]) -> list[Instance]:
    """Return the machines that are part of their pool's size."""
    return [each for each in instances if not each.attached]


def not_leaving(instances: Iterable[Instance]) -> list[Instance]:
    """Return the machines that the cloud is not removing."""
    return [each for each in instances if each.state != "leaving"]


def alive(instances: Iterable[Instance]) -> list[Instance]:
    """Return the machines that run or start, and are part of their pool's size."""
    return [each for each in counted(instances) if each.state in {"running", "starting"}]


def holding_a_place(pool: Pool, instances: Sequence[Instance]) -> list[Instance]:
    """Return the machines that fill the pool's target.

    Some clouds also list the machines that failed in earlier changes. So only as many failed machines count as the
    target has room for, from the end of the list.
    """
    working = alive(instances)
    failed = [each for each in reversed(counted(instances)) if each.state == "failed"]
    return [*working, *failed[: max(pool.target - len(working), 0)]]


def failed_beyond_size(pool: Pool, instances: Sequence[Instance]) -> set[str]:
    """Return the IDs of the failed machines if the others fill the pool: their removal does not lower its size."""
    is_full = len(alive(instances)) >= pool.target
    return {each.id for each in instances if is_full and each.state == "failed"}


def without_stopped(pool: Pool, instances: Sequence[Instance], nodes: Iterable[Node]) -> Sequence[Instance]:
    """Return ``instances`` without the pool's stopped machines, if they can be identified.

    The cloud reports only their number. If that many machines have no Ready Node, these are the stopped ones.
    """
    if not pool.stopped:
        return instances
    ready = ready_nodes_of(instances, nodes)
    are_identified = len(instances) - len(ready) == pool.stopped
    return [each for each in instances if each.id in ready] if are_identified else instances


def prepaid_impact(instances: Iterable[Instance]) -> list[Finding]:
    """Return for a plan which of ``instances`` the cloud does not terminate."""
    return [Finding.impact("prepaid-instance", _PREPAID, subject=each.id) for each in instances if each.prepaid]


def subscriptions_to_cancel(instances: Iterable[Instance]) -> list[Finding]:
    """Return an action for each of the removed ``instances`` that the cloud has not terminated."""
    fix = "cancel its subscription in the console"
    return [
        Finding.action("prepaid-instance", _PREPAID, fix=fix, subject=each.id) for each in instances if each.prepaid
    ]


def must_match_nodes(pool: Pool, instances: Sequence[Instance], named: Iterable[Node], nodes: Sequence[Node]) -> None:
    """Refuse if a Node of ``named`` has no machine while a machine of the pool runs without a Node.

    That machine may be the Node's: it would keep running if only the Node is deleted, or be terminated without a drain.
    """
    node_by_id = nodes_of(instances, nodes)
    matched = {node.name for node in node_by_id.values()}
    without_machine = [node for node in named if node.name not in matched and not has_machine(node, instances)]
    without_node = [each.id for each in instances if each.state == "running" and each.id not in node_by_id]
    if without_machine and without_node:
        node = without_machine[0]
        raise GuardError(
            f"cannot identify the machine of node {node.name}: no machine of pool {pool.name} has its "
            f"providerID ({node.spec.provider_id or 'none'}), and {', '.join(without_node)} has no node",
            hint="wait until all machines have joined; if the node's machine no longer exists: "
            f"scaler kubectl -- delete node {node.name}",
        )


def has_machine(node: Node, instances: Iterable[Instance]) -> bool:
    """Return whether ``node`` runs on one of ``instances``."""
    return any(runs_on(each, node) for each in instances)


def members(pool: Pool, instances: Iterable[Instance], nodes: Sequence[Node]) -> list[Node]:
    """Return the Nodes that have the label of ``pool``, or run on one of its ``instances``."""
    on_machines = {node.name for node in nodes_of(instances, nodes).values()}
    return [node for node in nodes if node.name in on_machines or has_label_of(pool, node)]


def has_label_of(pool: Pool, node: Node) -> bool:
    """Return whether ``node`` has the label that the cloud gives the nodes of ``pool``."""
    return node.metadata.labels.get(pool.label) == pool.value


def pool_of_node(node: Node, pools: Iterable[Pool]) -> Pool | None:
    """Return the one of ``pools`` whose label ``node`` has; None if there is none."""
    return next((pool for pool in pools if has_label_of(pool, node)), None)


def runs_on(instance: Instance, node: Node) -> bool:
    """Return whether ``node`` is the Node of ``instance``."""
    return instance.is_node(node.name, node.spec.provider_id, node.metadata.labels)


def nodes_of(instances: Iterable[Instance], nodes: Iterable[Node]) -> dict[str, Node]:
    """Return the Node of each machine that has one, by the machine's ID."""
    instances = list(instances)
    index = _index_nodes(nodes, {each.id_label for each in instances if each.id_label})
    node_by_id = {}
    for instance in instances:
        candidates: list[Node] = []
        for key in (_last_part(instance.id), _last_part(instance.provider_id), instance.node):
            candidates += index.get(key, [])
        matches = [node for node in candidates if runs_on(instance, node)]
        if matches:
            node_by_id[instance.id] = matches[0]
    return node_by_id


def ready_nodes_of(instances: Iterable[Instance], nodes: Iterable[Node]) -> dict[str, Node]:
    """Return the Node of each machine whose Node is Ready, by the machine's ID."""
    return nodes_of(instances, (node for node in nodes if node.ready))


def names_of(instances: Sequence[Instance], nodes: Iterable[Node]) -> dict[str, str]:
    """Return each machine's name in plans and commands, by its ID: that of its Node, or the ID if it has none."""
    node_names = {instance_id: node.name for instance_id, node in nodes_of(instances, nodes).items()}
    return {each.id: node_names.get(each.id, each.id) for each in instances}


def _index_nodes(nodes: Iterable[Node], id_labels: Collection[str]) -> dict[str, list[Node]]:
    """Return ``nodes`` by each key that their machines may have, so that not all pairs need to be compared.

    The keys are a Node's name, and the last part of its providerID and of its values for ``id_labels``.
    """
    index: dict[str, list[Node]] = {}
    for node in nodes:
        ids = [node.spec.provider_id, *(node.metadata.labels.get(label, "") for label in id_labels)]
        keys = {node.name, *map(_last_part, ids)} - {""}
        for key in keys:
            index.setdefault(key, []).append(node)
    return index


def _last_part(identifier: str) -> str:
    return identifier.lower().replace(".", "/").rpartition("/")[2]
