"""Plan the replacement of a pool by a new one, or its rollback, from the present state of both."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud import pool_rules, recipes
from scaler.cloud.machines import members, must_match_nodes, nodes_of, prepaid_warnings
from scaler.cloud.providers import copy_warnings
from scaler.cloud.remove_nodes import read_state
from scaler.cloud.replace import forecast, recipe
from scaler.cloud.replace.recipe import Work, unit_of
from scaler.cloud.replace.rounds import rounds
from scaler.errors import ConflictError, GuardError, InputError
from scaler.model.pools import Autoscaling
from scaler.plan import zones
from scaler.plan.pool_plan import NodeMachine, PoolUnit, Replacement

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.cloud.replace.recipe import ReplaceRequest
    from scaler.cloud.session import CloudSession
    from scaler.model.pools import Instance, Pool, PoolSpec
    from scaler.model.state import Node
    from scaler.plan.pool_plan import PoolPlan


def begin(session: CloudSession, old: Pool, new: PoolSpec, size: int | None) -> Replacement:
    """Return the replacement of ``old`` by a pool of ``size``, or of the same size; refuse one that cannot succeed."""
    for offer in ("create", "delete", "remove-instances"):
        session.must_offer(offer, "replacing a pool")
    if any(new.name in {pool.name, pool.id} for pool in session.cloud.pools()):
        raise InputError(f"cluster {session.name} has a pool {new.name} already", hint="choose another name")
    if old.state == "deleting":
        raise ConflictError(f"pool {old.name} is being deleted", code=old.cloud_state)
    recipes.must_be_idle(old)
    recipe.must_be_countable(old)
    if size is not None and size < old.target:
        raise GuardError(
            f"--size {size}: pool {old.name} has {old.target} nodes, and the capacity would fall below that",
            hint=f"leave it out, and shrink the new pool afterwards: scaler scale --pool {new.name} --to {size}",
        )
    final = zones.room_for(old, old.target, ()) if size is None else size
    recipes.must_divide_evenly(old, final)
    meanwhile = old.limits and Autoscaling(on=False, min=0, max=max(old.limits.max, final))
    new = new.model_copy(update={"size": final, "autoscaling": meanwhile})
    session.cloud.check_copy(old, new)
    machines = tuple(each.id for each in session.cloud.instances(old))
    return Replacement(
        pool=unit_of(old), size=old.target, limits=old.autoscaling_to_restore, machines=machines, new=new
    )


def plan(session: CloudSession, request: ReplaceRequest, spec: PoolSpec) -> PoolPlan:
    """Return the plan for what is left of the replacement by the pool ``spec``."""
    replacement, pools = request.replacement, session.cloud.pools()
    old = next((pool for pool in pools if pool.id == replacement.pool.id), None)
    new = next((pool for pool in pools if pool.name == spec.name), None)
    if request.rolls_back:
        if old is None or old.state == "deleting":
            raise GuardError(
                f"pool {replacement.pool.name} is deleted: its replacement cannot be rolled back",
                hint=f"replace the new pool in turn: scaler pool replace {spec.name} {replacement.pool.name}",
            )
        source, growing, full, final = new, old, spec.size, replacement.size
    else:
        if new and new.state == "deleting":
            raise ConflictError(f"pool {new.name} is being deleted", hint="wait until it is gone: scaler pool list")
        source, growing, full, final = old, new or _planned(old, spec), replacement.size, spec.size
    work = Work(PoolUnit(name=growing.name, what="pool", id=growing.id), [p for p in (old, new) if p], source)
    if source is None or source.state == "deleting":
        return recipe.plan(session, request, work)
    _must_be_replaceable(source)
    pool_rules.must_keep_a_system_pool(source, [*pools, growing])
    state, instances = read_state(session), session.cloud.instances(source)
    leaving = members(source, instances, state.nodes)
    must_match_nodes(source, instances, leaving, state.nodes)
    machines = _in_order(source, instances, leaving)
    shared = () if request.rolls_back else copy_warnings(session.cloud, source, spec)
    work = work._replace(
        rounds=rounds(list(machines), growing, full=full, final=final, surge=replacement.surge),
        machines=machines,
        nodes=state.nodes,
        drained=forecast.check_drain(session, state, leaving, request.options.drain, growing),
        warnings=(*prepaid_warnings(instances), *shared),
    )
    return recipe.plan(session, request, work)


def _planned(old: Pool | None, spec: PoolSpec) -> Pool:
    """Return the pool ``spec`` before it is created."""
    if old is None:
        raise InputError(f"neither pool {spec.name} nor the pool that it replaces exists")
    own = {"name": spec.name, "value": spec.name, "machine": spec.machine or old.machine}
    return old.model_copy(update={**own, "id": "", "target": 0})


def _must_be_replaceable(pool: Pool) -> None:
    recipes.must_be_deletable(pool)
    if pool.attached:
        raise GuardError(
            f"pool {pool.name} has {pool.attached} existing servers that were added to it: a new pool gets none",
            hint=f"remove them first; this lists them: scaler pool show {pool.name}",
        )


def _in_order(pool: Pool, instances: Sequence[Instance], nodes: Sequence[Node]) -> dict[str, NodeMachine]:
    """Return the machines by their Nodes: first those that take no pods, then so that the zones stay even."""
    pairs = nodes_of(instances, nodes)
    machines = {pairs[each.id].name: each for each in instances if each.id in pairs}
    first = [n.name for n in nodes if n.name not in machines or not n.ready or n.spec.unschedulable]
    others = [machine for name, machine in sorted(machines.items()) if name not in first]
    names = [*first, *(pairs[each.id].name for each in zones.fullest_first(others, others, len(others)))]
    return {
        name: NodeMachine.from_instance(pool, machines[name])
        if name in machines
        else NodeMachine(pool=pool.id, instance="")
        for name in names
    }
