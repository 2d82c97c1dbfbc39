"""Plan the replacement of one node by a new machine of its pool, or its rollback, from the present state."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud import pool_rules
from scaler.cloud.machines import Machines, counted, nodes_of, prepaid_impact
from scaler.cloud.remove_nodes import read_state
from scaler.cloud.replace import forecast, recipe
from scaler.cloud.replace.recipe import Work, unit_of
from scaler.cloud.replace.rounds import Round, size_with_replacement
from scaler.drain.check import check_drain
from scaler.errors import ConflictError, GuardError, InputError
from scaler.model.plans.pool_plan import NodeMachine, Replacement

if TYPE_CHECKING:
    from scaler.cloud.replace.recipe import ReplaceRequest
    from scaler.cloud.session import CloudSession
    from scaler.model.plans.pool_plan import PoolPlan


def begin(session: CloudSession, name: str) -> Replacement:
    """Return the replacement of the Node ``name``, or of the machine with that ID if it has no Node."""
    session.must_offer("remove-instances", "terminating given nodes")
    state = read_state(session)
    machines = Machines(session.cloud, session.cloud.pools(), state.nodes)
    machine = machines.find(name)
    if machine is None:
        raise InputError(f"cluster {session.name} has no node {name}", hint="list them: scaler kubectl -- get nodes")
    pool = machines.pools[machine.pool]
    session.must_be_free(pool)
    instance = next((each for each in machines.in_pool(pool) if each.id == machine.instance), None)
    if instance is None or instance.state == "leaving" or instance.attached:
        why = "was added as an existing server" if instance and instance.attached else "is terminated already"
        raise GuardError(
            f"the machine of {name} {why}: it is not part of the size of pool {pool.name}",
            hint=f"add a node if one is missing: scaler scale --pool {pool.name} --to +1; "
            f"then: scaler remove-node {name}",
        )
    pool_rules.must_be_idle(pool)
    recipe.must_be_countable(pool)
    return Replacement(
        pool=unit_of(pool),
        size=pool.target,
        limits=pool.autoscaling_to_restore,
        machines=tuple(each.id for each in machines.in_pool(pool)),
        node=name,
        instance=instance.id,
        surge=size_with_replacement(pool, counted(machines.in_pool(pool)), instance.zone) - pool.target,
    )


def plan(session: CloudSession, request: ReplaceRequest) -> PoolPlan:
    """Return the plan for what is left of the replacement."""
    replacement = request.replacement
    name = replacement.node
    pool = session.find(replacement.pool.id)
    state = read_state(session)
    peak_size = replacement.size + replacement.surge
    if not replacement.size <= pool.target <= peak_size and request.options.autoscaler != "keep":
        raise ConflictError(
            f"pool {pool.name} had {replacement.size} nodes when the replacement began, now it has {pool.target}",
            hint=f"it was changed since; check its limits, and set the size: scaler scale --pool {pool.name} --to SIZE",
        )
    instances = counted(session.cloud.instances(pool))
    old = next((each for each in instances if each.id == replacement.instance), None)
    new = [each for each in instances if each.id not in replacement.machines and each.state != "leaving"]
    node = state.node(name)
    has_grown = pool.target > replacement.size
    work = Work(grows=unit_of(pool), pools=[pool], nodes=state.nodes, trims=has_grown)

    if old is None or old.state == "leaving":
        if request.rolls_back:
            raise GuardError(f"the machine of {name} is terminated: its replacement cannot be rolled back")
        # Only the old Node may be left to delete, unless a new machine has taken its name.
        if node and not nodes_of(new, [node]):
            work = work._replace(machines={name: NodeMachine(pool=pool.id, instance=old.id if old else "")})
    elif request.rolls_back:
        added = [each.name for each in nodes_of(new, state.nodes).values()]
        # The pods may go back to the old node, which is still cordoned.
        work = work._replace(drained=check_drain(session, state, added, request.options.drain, joining=True))
    else:
        size = pool.target if new or has_grown else peak_size
        work = work._replace(
            rounds=[Round(size, (name,))],
            machines={name: NodeMachine.from_instance(pool, old)},
            drained=forecast.check_drain(session, state, [node] if node else [], request.options.drain, pool),
            trims=size > replacement.size + 1,
            warnings=prepaid_impact([old]),
        )
    return recipe.plan(session, request, work)
