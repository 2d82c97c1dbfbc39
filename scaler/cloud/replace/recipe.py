"""List the steps of a replacement; a rollback has the same steps, with the old pool as the one that grows.

suspend autoscaling → in each round: add nodes, check that the pods fit, drain and terminate old nodes
→ restore autoscaling → [delete the old pool]
"""

from __future__ import annotations

from itertools import batched
from typing import TYPE_CHECKING, NamedTuple

from scaler.cloud import cluster_autoscaler, rebalancing
from scaler.cloud.replace import effects
from scaler.cloud.servers.kept import with_kept_servers
from scaler.cloud.steps.check_capacity import CHECK_CAPACITY
from scaler.cloud.steps.grow_pool import GROW_POOL, TRIM_POOL, VERIFY_REPLACEMENTS
from scaler.cloud.steps.pools import DELETE_POOL
from scaler.cloud.steps.remove_instances import REMOVE_INSTANCES
from scaler.cloud.steps.replacement import LIFT_LIMITS, RESTORE_LIMITS, UNCORDON_NODES, WAIT_FOR_POOLS
from scaler.drain import recipe as drain_recipe
from scaler.drain.forecast.forecast import Forecast
from scaler.drain.recipe import pod_start_steps
from scaler.drain.steps.cordon import CORDON_NODES
from scaler.engine.host_identity import LEAVING_ANNOTATION
from scaler.errors import GuardError
from scaler.model.drain import Drain
from scaler.model.plans.changes import ROLLBACK
from scaler.model.plans.plan import RecordedIdentity
from scaler.model.plans.pool_plan import Growth, NodesToVerify, PoolPlan, PoolUnit, Wants
from scaler.model.plans.recipe import only_if, together
from scaler.model.pools import Autoscaling
from scaler.model.traffic_signal import is_out_of_service

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence

    from scaler.cloud.replace.rounds import Round
    from scaler.cloud.session import CloudSession
    from scaler.model.findings import Finding
    from scaler.model.plans.plan import StepSpec
    from scaler.model.plans.pool_plan import Autoscaler, NodeMachine, Replacement
    from scaler.model.pools import Pool
    from scaler.model.state import Node


class ReplaceOptions(NamedTuple):
    """The operator's options; without a ``surge``, one node is added in each zone."""

    drain: Drain = Drain()
    surge: int | None = None
    max_unavailable: int = 1
    verify: bool = False
    autoscaler: Autoscaler = ""


class ReplaceRequest(NamedTuple):
    """What to plan; ``earlier_runs`` are those of the same replacement, and ``rolls_back`` is one of them."""

    replacement: Replacement
    options: ReplaceOptions
    earlier_runs: Collection[str] = ()
    rolls_back: str = ""


class Work(NamedTuple):
    """What is left to do in a replacement."""

    # The pool that stays, and gets the pods.
    grows: PoolUnit
    # The old and the new pool, as far as they exist.
    pools: Sequence[Pool]
    deleted: Pool | None = None
    rounds: Sequence[Round] = ()
    # The machines that leave, by the names of their Nodes.
    machines: Mapping[str, NodeMachine] = {}
    # All Nodes of the cluster.
    nodes: Sequence[Node] = ()
    drained: Forecast = Forecast()
    # Whether the pool has, or gets, more new machines than it keeps.
    trims: bool = False
    warnings: Sequence[Finding] = ()


def unit_of(pool: Pool) -> PoolUnit:
    """Return ``pool`` as a unit of a plan."""
    return PoolUnit(name=pool.name, what="pool", id=pool.id)


def must_be_countable(pool: Pool) -> None:
    """Refuse a pool with stopped machines: the cloud would start one of them in place of a new one."""
    if pool.stopped:
        raise GuardError(
            f"pool {pool.name} has {pool.stopped} stopped machines, which scaler cannot tell from the others",
            hint="delete them in the cloud first, for example by the scale-down mode Delete",
        )


def plan(session: CloudSession, request: ReplaceRequest, work: Work) -> PoolPlan:
    """Return the plan for ``work``."""
    replacement = request.replacement
    options = request.options
    growth = _growth(request, work, switchable="autoscaler" in session.cloud.offers)
    leaving_nodes = [node for node in work.nodes if node.name in work.machines]
    identities = {node.name: RecordedIdentity(uid=node.metadata.uid) for node in leaving_nodes}
    pools = [unit_of(work.deleted), work.grows] if work.deleted else [work.grows]
    nodes = [PoolUnit(name=name, what="node", id=machine.instance) for name, machine in work.machines.items()]
    change = "pool-replace" if replacement.new else "replace-node"
    planned = PoolPlan(
        change=ROLLBACK if request.rolls_back else change,
        cluster=session.name,
        hosts=(*pools, *nodes),
        steps=tuple(_steps(request, work, growth, identities)),
        warnings=(*work.warnings, *work.drained.warnings),
        untouched="all other pools" if replacement.new else "all other nodes",
        # A node that cannot be drained stays cordoned: its replacement is there.
        on_failure="stop",
        removes_from="workers",
        drain=options.drain,
        rolls_back=request.rolls_back,
        identities=identities,
        pods=work.drained.pods,
        wants=Wants(
            pool=pools[0].id,
            size=replacement.new.size if replacement.new and not request.rolls_back else replacement.size,
            before=replacement.size,
            autoscaler=options.autoscaler,
            original_nodes={},
            verify=NodesToVerify(which="new") if options.verify and work.rounds else None,
            machines=dict(work.machines),
            replacement=replacement,
            growth=growth,
        ),
    )
    planned = planned.with_warnings(*effects.describe(planned, replacement, growth))
    planned = with_kept_servers(session.cloud, session.kube, planned, work.pools)
    planned = rebalancing.with_warning(session, rebalancing.with_steps(session, planned, work.pools))
    return cluster_autoscaler.with_warning(session, work.pools, planned)


def _growth(request: ReplaceRequest, work: Work, *, switchable: bool) -> Growth:
    """Return what the run does to the pool that stays; ``switchable`` means that its autoscaler can be turned off."""
    # A round is known by its first node. The only round for an empty pool has none, and is known by the growing pool.
    sizes = {each.nodes[0] if each.nodes else work.grows.name: each.size for each in work.rounds}
    taken_out = [node.name for node in work.nodes if _was_taken_out(node, request.earlier_runs)]
    return Growth(
        pool=work.grows,
        sizes=sizes,
        lifted=_lifted_limits(work, switchable=switchable),
        uncordon=tuple(name for name in taken_out if name not in work.machines),
    )


def _was_taken_out(node: Node, runs: Collection[str]) -> bool:
    """Return whether one of ``runs`` has begun to drain ``node``; one that an operator had cordoned names no run."""
    cordoned_by = node.metadata.annotations.get(LEAVING_ANNOTATION)
    if cordoned_by:
        return cordoned_by in runs
    return bool(runs) and is_out_of_service(node)


def _steps(request: ReplaceRequest, work: Work, growth: Growth, with_node: Collection[str]) -> Iterator[StepSpec]:
    """Yield all steps; of the leaving machines, only those ``with_node`` are drained."""
    stays = [work.grows.name]
    deleted = [work.deleted.name] if work.deleted else []
    at_once = request.replacement.max_unavailable
    batches_by_round = [list(batched(each.nodes, at_once, strict=False)) for each in work.rounds]
    # The last machines are terminated with their pool, since some pools must not be empty.
    last_round = batches_by_round[-1] if batches_by_round else []
    last_batch = last_round[-1] if deleted and last_round else ()

    yield from together((pool.name for pool in work.pools if pool.state == "changing"), WAIT_FOR_POOLS)
    yield from together(stays, *only_if(work.grows.name in growth.lifted, LIFT_LIMITS))
    yield from together(stays, *only_if(growth.uncordon, UNCORDON_NODES))
    for each, batches in zip(work.rounds, batches_by_round, strict=True):
        is_first = each is work.rounds[0]
        # With the pools among the hosts, the run counts as unfinished until both are done.
        yield from together([*each.nodes, *stays, *deleted] if is_first else each.nodes, GROW_POOL)
        yield from together(stays, *only_if(work.trims, TRIM_POOL))
        yield from together(each.nodes or stays, *only_if(request.options.verify, VERIFY_REPLACEMENTS))
        yield from together(each.nodes, CHECK_CAPACITY)
        if is_first:
            yield from pod_start_steps(list(work.machines), work.drained.pods)
            # The old pool is not changed until the cloud has delivered the first new nodes.
            yield from together((name for name in deleted if name in growth.lifted), LIFT_LIMITS)
        yield from together((name for name in each.nodes if name in with_node), CORDON_NODES)
        for batch in batches:
            yield from drain_recipe.take_out([name for name in batch if name in with_node], stops=True)
            yield from together(batch, *only_if(batch != last_batch, REMOVE_INSTANCES))
    if not work.rounds:
        yield from together(stays, *only_if(work.trims, TRIM_POOL))
        yield from together(work.machines, REMOVE_INSTANCES)
    yield from together(stays, *only_if(_restores_limits(request.replacement, work, growth), RESTORE_LIMITS))
    yield from together([*last_batch, *deleted], DELETE_POOL)


def _restores_limits(replacement: Replacement, work: Work, growth: Growth) -> bool:
    """Return whether the pool that stays would end without the limits from before the replacement."""
    if replacement.limits is None:
        return False
    staying = next((pool for pool in work.pools if pool.id == work.grows.id), None)
    return staying is None or staying.name in growth.lifted or not staying.has(replacement.limits)


def _lifted_limits(work: Work, *, switchable: bool) -> dict[str, Autoscaling]:
    """Return the limits that pools need during the run, if they do not have them."""
    if not (work.rounds or work.trims):
        return {}
    lifted = {}
    for pool in work.pools:
        grows = pool.id == work.grows.id
        sizes = [each.size for each in work.rounds if grows]
        wanted = Autoscaling(
            on=pool.autoscaled and not switchable,
            min=(pool.min or 0) if grows else 0,
            max=max(pool.max or 0, pool.target, *sizes, 1),
        )
        if not pool.has(wanted):
            lifted[pool.name] = wanted
    return lifted
