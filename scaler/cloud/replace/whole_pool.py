"""Plan the replacement of a pool by a new one, or its rollback, from the present state of both."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.cloud import pool_rules, zones
from scaler.cloud.machines import members, must_match_nodes, nodes_of, prepaid_impact
from scaler.cloud.providers import copy_warnings
from scaler.cloud.remove_nodes import read_state
from scaler.cloud.replace import forecast, recipe
from scaler.cloud.replace.recipe import Work, unit_of
from scaler.cloud.replace.rounds import rounds
from scaler.errors import ConflictError, GuardError, InputError
from scaler.model.plans.pool_plan import NodeMachine, Replacement
from scaler.model.pools import Autoscaling

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.cloud.replace.recipe import ReplaceRequest
    from scaler.cloud.session import CloudSession
    from scaler.model.plans.pool_plan import PoolPlan
    from scaler.model.pools import Instance, Pool, PoolSpec
    from scaler.model.state import Node


def begin(session: CloudSession, old: Pool, new: PoolSpec, size: int | None) -> Replacement:
    """Return the replacement of ``old`` by the pool ``new``; without a ``size``, it gets that of ``old``."""
    _must_be_able_to_begin(session, old, new.name)
    final_size = _final_size(old, new.name, size)
    # The new pool has no autoscaler until the replacement ends: it would remove the new nodes while they are empty.
    initial_limits = Autoscaling(on=False, min=0, max=max(old.limits.max, final_size)) if old.limits else None
    new = new.model_copy(update={"size": final_size, "autoscaling": initial_limits})
    session.cloud.check_copy(old, new)
    machines = tuple(each.id for each in session.cloud.instances(old))
    return Replacement(
        pool=unit_of(old), size=old.target, limits=old.autoscaling_to_restore, machines=machines, new=new
    )


def _must_be_able_to_begin(session: CloudSession, old: Pool, new_name: str) -> None:
    """Refuse a cloud that cannot replace pools, a name that is taken, and an old pool that is not ready for it."""
    for offer in ("create", "delete", "remove-instances"):
        session.must_offer(offer, "replacing a pool")
    if any(new_name in {pool.name, pool.id} for pool in session.cloud.pools()):
        raise InputError(f"cluster {session.name} has a pool {new_name} already", hint="choose another name")
    pool_rules.must_not_be_deleting(old)
    pool_rules.must_be_idle(old)
    recipe.must_be_countable(old)


def _final_size(old: Pool, new_name: str, requested: int | None) -> int:
    """Return the size of the new pool; refuse one that is smaller than the old pool, or uneven in its zones."""
    if requested is not None and requested < old.target:
        raise GuardError(
            f"--size {requested}: pool {old.name} has {old.target} nodes, and the capacity would fall below that",
            hint=f"leave it out, and shrink the new pool afterwards: scaler scale --pool {new_name} --to {requested}",
        )
    size = zones.room_for(old, old.target, ()) if requested is None else requested
    pool_rules.must_divide_evenly(old, size)
    return size


class _Direction(NamedTuple):
    """The pods move from ``source``, which had ``full_size`` nodes, to ``growing``, which ends with ``final_size``."""

    source: Pool | None
    full_size: int
    growing: Pool
    final_size: int


def plan(session: CloudSession, request: ReplaceRequest, spec: PoolSpec) -> PoolPlan:
    """Return the plan for what is left of the replacement by the pool ``spec``."""
    pools = session.cloud.pools()
    old = next((pool for pool in pools if pool.id == request.replacement.pool.id), None)
    new = next((pool for pool in pools if pool.name == spec.name), None)
    source, full_size, growing, final_size = _direction(request, spec, old, new)
    work = Work(grows=unit_of(growing), pools=[pool for pool in (old, new) if pool], deleted=source)
    if source is None or source.state == "deleting":
        # No node is left to drain.
        return recipe.plan(session, request, work)

    _must_be_replaceable(source)
    pool_rules.must_keep_a_system_pool(source, [*pools, growing])
    state = read_state(session)
    instances = session.cloud.instances(source)
    leaving = members(source, instances, state.nodes)
    must_match_nodes(source, instances, leaving, state.nodes)
    machines = _in_order(source, instances, leaving)
    about_the_copy = () if request.rolls_back else copy_warnings(session.cloud, source, spec)
    work = work._replace(
        rounds=rounds(list(machines), growing, full=full_size, final=final_size, surge=request.replacement.surge),
        machines=machines,
        nodes=state.nodes,
        drained=forecast.check_drain(session, state, leaving, request.options.drain, growing),
        warnings=(*prepaid_impact(instances), *about_the_copy),
    )
    return recipe.plan(session, request, work)


def _direction(request: ReplaceRequest, spec: PoolSpec, old: Pool | None, new: Pool | None) -> _Direction:
    """Return which pool gets the pods: the new one, or the old one in a rollback. Refuse one that is being deleted."""
    replacement = request.replacement
    if request.rolls_back:
        if old is None or old.state == "deleting":
            raise GuardError(
                f"pool {replacement.pool.name} is deleted: its replacement cannot be rolled back",
                hint=f"replace the new pool in turn: scaler pool replace {spec.name} {replacement.pool.name}",
            )
        return _Direction(source=new, full_size=spec.size, growing=old, final_size=replacement.size)
    if new and new.state == "deleting":
        raise ConflictError(f"pool {new.name} is being deleted", hint="wait until it is gone: scaler pool list")
    return _Direction(
        source=old, full_size=replacement.size, growing=new or _future_pool(old, spec), final_size=spec.size
    )


def _future_pool(old: Pool | None, spec: PoolSpec) -> Pool:
    """Return the pool ``spec`` before it is created."""
    if old is None:
        raise InputError(f"neither pool {spec.name} nor the pool that it replaces exists")
    machine = spec.machine or old.machine
    return old.model_copy(update={"id": "", "name": spec.name, "value": spec.name, "machine": machine, "target": 0})


def _must_be_replaceable(pool: Pool) -> None:
    pool_rules.must_be_deletable(pool)
    if pool.attached:
        raise GuardError(
            f"pool {pool.name} has {pool.attached} existing servers that were added to it: a new pool gets none",
            hint=f"remove them first; this lists them: scaler pool show {pool.name}",
        )


def _in_order(pool: Pool, instances: Sequence[Instance], nodes: Sequence[Node]) -> dict[str, NodeMachine]:
    """Return the machines by their Nodes: first those that take no pods, then so that the zones stay even."""
    node_by_id = nodes_of(instances, nodes)
    instance_by_node = {node_by_id[each.id].name: each for each in instances if each.id in node_by_id}
    ordered: dict[str, NodeMachine] = {}
    for node in nodes:
        instance = instance_by_node.get(node.name)
        if instance is None:
            ordered[node.name] = NodeMachine(pool=pool.id, instance="")
        elif not node.ready or node.spec.unschedulable:
            ordered[node.name] = NodeMachine.from_instance(pool, instance)
    serving = [instance for name, instance in sorted(instance_by_node.items()) if name not in ordered]
    for instance in zones.fullest_first(serving, serving, len(serving)):
        ordered[node_by_id[instance.id].name] = NodeMachine.from_instance(pool, instance)
    return ordered
