"""Tell the machines that a pool had before a growth from the new ones: a growth waits only for the new ones."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.cloud.machines import nodes_of, not_leaving
from scaler.engine import history
from scaler.model.findings import Finding
from scaler.model.plans.pool_plan import PoolPlan

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from scaler.model.plans.pool_plan import Wants
    from scaler.model.pools import Instance, Pool
    from scaler.model.state import Node


class OldMachines(NamedTuple):
    """The machines that a pool had before a growth.

    ``nodes`` has the UIDs of their Nodes by name, ``unjoined`` the IDs of the machines that had no Node.
    """

    nodes: dict[str, str]
    unjoined: tuple[str, ...]

    @classmethod
    def of_plan(cls, wants: Wants) -> OldMachines:
        """Return the machines that a plan has recorded."""
        return cls(wants.original_nodes or {}, wants.unjoined)

    def includes(self, machine: Instance, node: Node | None) -> bool:
        """Return whether ``machine``, with its Node, is one of them."""
        has_old_node = node is not None and self.nodes.get(node.name) == node.metadata.uid
        return has_old_node or machine.id in self.unjoined

    def broken(self, instances: Sequence[Instance], nodes: Iterable[Node]) -> dict[str, Node | None]:
        """Return the Node, if any, of each of them that does not work now, by the machine's ID."""
        node_by_id = nodes_of(instances, nodes)
        broken = {}
        for machine in not_leaving(instances):
            node = node_by_id.get(machine.id)
            if self.includes(machine, node) and not works(machine, node):
                broken[machine.id] = node
        return broken


def works(machine: Instance, node: Node | None) -> bool:
    """Return whether ``machine`` runs, and has a Node that is Ready."""
    return machine.state == "running" and node is not None and node.ready


def find(cluster: str, pool: Pool, size: int, instances: Sequence[Instance], nodes: Sequence[Node]) -> OldMachines:
    """Return the machines that are old for a change of ``pool`` to ``size``.

    A command that repeats an unfinished growth continues to wait for the machines of that growth.
    """
    node_by_id = nodes_of(instances, nodes)
    old = not_leaving(instances)
    not_working = [each for each in old if not works(each, node_by_id.get(each.id))]
    before_growth = _before_unfinished_growth(cluster, pool) if not_working and size == pool.target else None
    if before_growth is not None:
        awaited = {each.id for each in not_working if not before_growth.includes(each, node_by_id.get(each.id))}
        old = [each for each in old if each.id not in awaited]
    elif pool.state == "changing":
        # A machine without a Node may be about to join.
        old = [each for each in old if each.id in node_by_id]
    old_nodes = [node_by_id[each.id] for each in old if each.id in node_by_id]
    unjoined = tuple(each.id for each in old if each.id not in node_by_id and each.state == "running")
    return OldMachines({node.name: node.metadata.uid for node in old_nodes}, unjoined)


def _before_unfinished_growth(cluster: str, pool: Pool) -> OldMachines | None:
    """Return the old machines of the unfinished run that has requested the present size; None if there is none."""
    for run in reversed(history.unfinished(history.runs(cluster))):
        plan = run.plan
        if isinstance(plan, PoolPlan) and pool.name in plan.changed_pools and plan.wants.size == pool.target:
            return OldMachines.of_plan(plan.wants)
    return None


def to_replace(pool: str, broken: Mapping[str, Node | None]) -> Iterator[Finding]:
    """Yield an action for each of the pool's ``broken`` machines."""
    for machine, node in broken.items():
        name = node.name if node else machine
        problem = f"node of pool {pool} is not Ready" if node else f"machine of pool {pool} has no node"
        yield Finding.action("old-node-broken", f"this old {problem}", fix=f"scaler replace-node {name}", subject=name)
