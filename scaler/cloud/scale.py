"""Change the size of a pool: set a larger size as an absolute number, and remove chosen nodes for a smaller one."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.cloud import cluster_autoscaler, recipes, remove_nodes
from scaler.cloud.machines import must_match
from scaler.cloud.steps import count_nodes
from scaler.errors import GuardError, InputError
from scaler.gateways.kube import labelled
from scaler.plan import zones
from scaler.plan.plan import Drain
from scaler.plan.pool_plan import Verify

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.cloud.session import CloudSession
    from scaler.model.pools import Instance, Operation, Pool
    from scaler.model.state import Node
    from scaler.plan.pool_plan import Autoscaler, PoolPlan


class How(NamedTuple):
    """The operator's options beside the size.

    ``known`` are the nodes that an earlier run was to verify, ``there`` the Nodes from before the change.
    """

    autoscaler: Autoscaler = ""
    rollback: bool = False
    provider_picks: bool = False
    drain: Drain = Drain()
    max_unavailable: int = 1
    verify: bool = False
    known: Verify | None = None
    there: dict[str, str] | None = None


def prepare(
    session: CloudSession,
    ref: str,
    wanted: str,
    how: How,
    *,
    progress: Callable[[str], None],
    begun: Operation | None = None,
) -> PoolPlan:
    """Read the pool and return the plan that resizes it to ``wanted``; change nothing."""
    progress(f"reading pool {ref}")
    pool = session.find(ref)
    cluster_autoscaler.must_be_there(session, pool, how.autoscaler)
    size = recipes.size_of(pool, wanted)
    recipes.may_have(pool, size, how.autoscaler, going=pool.target == size)
    instances = session.cloud.instances(pool)
    nodes = labelled(session.kube, pool.label, pool.value)
    if how.verify and size < sum(each.state != "leaving" for each in instances):
        raise InputError(f"--verify is for new nodes, and pool {pool.name} shrinks", hint="leave it out")
    provider_picks = how.provider_picks and size < pool.target
    if size < pool.target and not provider_picks and "remove-instances" in session.cloud.offers:
        must_match(pool, instances, nodes, nodes)
        leaving = picked(pool, instances, nodes, size)
        if leaving:
            return remove_nodes.plan_for(session, pool, leaving, how.drain, how.max_unavailable, how.autoscaler)
    if size != pool.target and not provider_picks:
        alive = [each for each in instances if each.state in {"running", "starting"}]
        zones.must_keep(pool, size, [each for _, each in _ranked(alive, nodes)])
    now = count_nodes.there(instances, nodes)
    there = now if how.there is None else how.there
    # If Nodes joined since an earlier run was killed, the pool is not settled: they are still to be reported.
    settled = pool.target == size and pool.state != "changing" and _all_ready(instances, nodes, size) and there == now
    plan = recipes.grow(
        session.name,
        pool,
        size,
        autoscaler=how.autoscaler,
        rollback=how.rollback,
        begun=begun,
        settled=settled,
        verify=(how.known or _verify(nodes, size)) if how.verify else None,
    )
    plan = cluster_autoscaler.with_warning(session, [pool], plan.wanting(there=there, provider_picks=provider_picks))
    # A rollback drains nodes that fail the smoke tests before it removes them.
    return plan.model_copy(update={"drain": how.drain}) if how.verify and how.rollback else plan


def picked(pool: Pool, instances: Sequence[Instance], nodes: Sequence[Node], size: int) -> dict[str, Instance]:
    """Return the machines to remove, by the names of their Nodes.

    The zone with the most machines loses one first, so that the zones stay even. The result is empty if the pool has no
    more machines than ``size``: then only its target is too high.
    """
    there = [each for each in instances if each.state != "leaving"]
    if len(there) <= size:
        return {}
    if len(there) != pool.target:
        raise GuardError(
            f"pool {pool.name} has a target of {pool.target} instances and has {len(there)}: which to "
            "remove is not clear",
            hint=f"name the nodes: scaler remove-node NODE; or use --provider-picks; or --to {len(there)} first",
        )
    ranked = _ranked(there, nodes)
    names = {each.id: name for name, each in ranked}
    chosen = zones.fullest_first([each for _, each in ranked], there, len(there) - size)
    return {names[each.id]: each for each in chosen}


def _ranked(instances: Sequence[Instance], nodes: Sequence[Node]) -> list[tuple[str, Instance]]:
    """Return machines with the names of their Nodes, in the order in which to remove them.

    Machines that do not run come first, then those whose Node is not Ready, then those whose Node is cordoned, then the
    newest. A machine without a Node has its own ID as its name.
    """

    def rank(found: tuple[Node | None, Instance]) -> tuple[bool, bool, bool, float]:
        node, instance = found
        made = node.metadata.created.timestamp() if node and node.metadata.created else 0.0
        return (
            instance.state == "running",
            bool(node and node.ready),
            bool(node and not node.spec.unschedulable),
            -made,
        )

    pairs = [(next((n for n in nodes if each.is_node(n.name, n.spec.provider_id)), None), each) for each in instances]
    return [(node.name if node else each.id, each) for node, each in sorted(pairs, key=rank)]


def _verify(nodes: Sequence[Node], size: int) -> Verify:
    """Return which nodes to verify after a resize to ``size``: the new ones, or all if none is added."""
    ready = tuple(sorted(node.metadata.uid for node in nodes if node.ready))
    return Verify(which="new", before=ready) if size > len(ready) else Verify(which="all")


def _all_ready(instances: Sequence[Instance], nodes: Sequence[Node], size: int) -> bool:
    ready = [
        each
        for each in instances
        if each.state == "running" and any(n.ready and each.is_node(n.name, n.spec.provider_id) for n in nodes)
    ]
    return len(ready) == len(instances) == size
