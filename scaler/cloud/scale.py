"""Change the size of a pool: set a larger size as an absolute number, and remove chosen nodes for a smaller one."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.cloud import cluster_autoscaler, recipes, remove_nodes
from scaler.cloud.machines import must_match, nodes_of
from scaler.cloud.steps import count_nodes
from scaler.engine.pod_evictions import read_workload
from scaler.errors import GuardError, InputError
from scaler.gateways.kube import labelled
from scaler.plan import zones
from scaler.plan.node_choice.choose import Candidate, Rules, choose, sized
from scaler.plan.plan import Drain
from scaler.plan.pool_plan import Verify
from scaler.plan.standby import Sizing

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from scaler.cloud.session import CloudSession
    from scaler.model.pools import Instance, Operation, Pool
    from scaler.model.state import Node
    from scaler.plan.pool_plan import Autoscaler, PoolPlan


class How(NamedTuple):
    """The operator's options beside the size.

    ``known`` are the nodes that an earlier run was to verify, ``there`` the Nodes from before the change. With
    ``partial_shrink`` fewer nodes than requested may leave.
    """

    autoscaler: Autoscaler = ""
    rollback: bool = False
    provider_picks: bool = False
    drain: Drain = Drain()
    max_unavailable: int = 1
    verify: bool = False
    known: Verify | None = None
    there: dict[str, str] | None = None
    partial_shrink: bool = False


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
        present = [each for each in instances if each.state != "leaving"]
        # Otherwise only the target is too high.
        if len(present) > size:
            progress("reading the pods, to choose the nodes that leave")
            return _shrink(session, pool, _by_name(present, nodes), size, how)
    if size != pool.target and not provider_picks:
        alive = [each for each in instances if each.state in {"running", "starting"}]
        zones.must_keep(pool, size, _ranked(alive, nodes))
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


def _shrink(session: CloudSession, pool: Pool, there: Mapping[str, Instance], size: int, how: How) -> PoolPlan:
    """Return the plan that removes the machines that are cheapest to drain; the zones stay even if they can."""
    if len(there) != pool.target:
        raise GuardError(
            f"pool {pool.name} has a target of {pool.target} instances and has {len(there)}: which to "
            "remove is not clear",
            hint=f"name the nodes: scaler remove-node NODE; or use --provider-picks; or --to {len(there)} first",
        )
    drain = how.drain.model_copy(update={"respect_annotations": True})
    workload = read_workload(session, remove_nodes.inspect(session))
    candidates = [Candidate(name, each.zone, running=each.state == "running") for name, each in there.items()]
    rules = Rules(drain, domains_first=True, cautious=how.partial_shrink)
    choice = choose(workload, candidates, len(there) - size, rules)
    sizing = sized(Sizing(pool=pool.name, before=len(there), wanted=size), choice, partial=how.partial_shrink)
    leaving = {name: there[name] for name in choice.chosen}
    plan = remove_nodes.plan_for(session, pool, leaving, drain, how.max_unavailable, how.autoscaler)
    return plan.model_copy(update={"sizing": sizing})


def _by_name(instances: Sequence[Instance], nodes: Sequence[Node]) -> dict[str, Instance]:
    """Return machines by the names of their Nodes; a machine without a Node has its own ID as its name."""
    pairs = nodes_of(instances, nodes)
    return {pairs[each.id].name if each.id in pairs else each.id: each for each in instances}


def _ranked(instances: Sequence[Instance], nodes: Sequence[Node]) -> list[Instance]:
    """Return machines in the order in which a hint suggests them for removal.

    Machines that do not run come first, then those whose Node is not Ready, then those whose Node is cordoned, then the
    newest.
    """
    pairs = nodes_of(instances, nodes)

    def rank(instance: Instance) -> tuple[bool, bool, bool, float]:
        node = pairs.get(instance.id)
        made = node.metadata.created.timestamp() if node and node.metadata.created else 0.0
        return (
            instance.state == "running",
            bool(node and node.ready),
            bool(node and not node.spec.unschedulable),
            -made,
        )

    return sorted(instances, key=rank)


def _verify(nodes: Sequence[Node], size: int) -> Verify:
    """Return which nodes to verify after a resize to ``size``: the new ones, or all if none is added."""
    ready = tuple(sorted(node.metadata.uid for node in nodes if node.ready))
    return Verify(which="new", before=ready) if size > len(ready) else Verify(which="all")


def _all_ready(instances: Sequence[Instance], nodes: Sequence[Node], size: int) -> bool:
    ready = nodes_of((each for each in instances if each.state == "running"), (node for node in nodes if node.ready))
    return len(ready) == len(instances) == size
