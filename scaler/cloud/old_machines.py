"""Tell the machines that a pool had before a growth from the new ones: a growth waits only for the new ones."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.cloud.machines import nodes_of
from scaler.engine import history
from scaler.model.findings import Finding
from scaler.plan.pool_plan import PoolPlan

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from scaler.model.pools import Instance, Pool
    from scaler.model.state import Node
    from scaler.plan.pool_plan import Wants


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
        return machine.id in self.unjoined or (node is not None and self.nodes.get(node.name) == node.metadata.uid)

    def broken(self, instances: Sequence[Instance], nodes: Iterable[Node]) -> dict[str, Node | None]:
        """Return the Node, if any, of each of them that does not work now, by the machine's ID."""
        pairs = nodes_of(instances, nodes)
        old = [each for each in instances if each.state != "leaving" and self.includes(each, pairs.get(each.id))]
        return {each.id: pairs.get(each.id) for each in old if not works(each, pairs.get(each.id))}


def works(machine: Instance, node: Node | None) -> bool:
    """Return whether ``machine`` runs, and has a Node that is Ready."""
    return machine.state == "running" and node is not None and node.ready


def find(cluster: str, pool: Pool, size: int, instances: Sequence[Instance], nodes: Sequence[Node]) -> OldMachines:
    """Return the machines that are old for a change of ``pool`` to ``size``.

    A command that repeats an unfinished growth continues to wait for the machines of that growth.
    """
    pairs = nodes_of(instances, nodes)
    old = [each for each in instances if each.state != "leaving"]
    all_work = all(works(each, pairs.get(each.id)) for each in old)
    if not all_work and size == pool.target and (first := _before_unfinished_growth(cluster, pool)):
        old = [each for each in old if works(each, pairs.get(each.id)) or first.includes(each, pairs.get(each.id))]
    elif pool.state == "changing":
        # These may be about to join.
        old = [each for each in old if each.id in pairs]
    return OldMachines(
        nodes={pairs[each.id].name: pairs[each.id].metadata.uid for each in old if each.id in pairs},
        unjoined=tuple(each.id for each in old if each.id not in pairs and each.state == "running"),
    )


def _before_unfinished_growth(cluster: str, pool: Pool) -> OldMachines | None:
    """Return the old machines of the unfinished run that has requested the present size; None if there is none."""
    for run in reversed(history.unfinished(history.runs(cluster))):
        plan = run.plan
        if isinstance(plan, PoolPlan) and pool.name in plan.changed_pools and plan.wants.size == pool.target:
            return OldMachines.of_plan(plan.wants)
    return None


def to_replace(pool: str, broken: Mapping[str, Node | None]) -> list[Finding]:
    """Return an action for each of the pool's ``broken`` machines."""
    found = []
    for machine, node in broken.items():
        name = node.name if node else machine
        problem = (
            f"this old node of pool {pool} is not Ready" if node else f"this old machine of pool {pool} has no node"
        )
        found.append(Finding.action("old-node-broken", problem, fix=f"scaler replace-node {name}", subject=name))
    return found
