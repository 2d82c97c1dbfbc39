"""Plan changes of node pools: create, delete, and set the min and max size."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pydantic import ValidationError

from scaler.clients.kube import nodes_with_label
from scaler.cloud import pool_rules
from scaler.cloud.machines import members, nodes_of, prepaid_impact
from scaler.cloud.own_nodes import must_have_own_nodes
from scaler.cloud.providers import copy_warnings
from scaler.cloud.recipes import extra_steps
from scaler.cloud.recipes import pools as pool_recipe
from scaler.cloud.remove_nodes import node_uids, read_state
from scaler.cloud.servers.kept import with_kept_servers
from scaler.drain.check import check_drain
from scaler.errors import GuardError, InputError
from scaler.model.base import input_error
from scaler.model.findings import Finding
from scaler.model.pools import Autoscaling, PoolSpec

if TYPE_CHECKING:
    from scaler.cloud.session import CloudSession
    from scaler.model.drain import Drain
    from scaler.model.plans.pool_plan import PoolPlan
    from scaler.model.pools import Instance, Pool


def spec_of(name: str, size: int, **settings: str) -> PoolSpec:
    """Return the pool to create, with its machine, version and image; raises InputError for an invalid name."""
    try:
        return PoolSpec.model_validate({"name": name, "size": size, **settings})
    except ValidationError as e:
        raise input_error("the new pool", e) from e


def with_node_names(session: CloudSession, pool: Pool, machines: tuple[Instance, ...]) -> tuple[Instance, ...]:
    """Return the ``machines`` of ``pool`` with the names of their Nodes, which not every cloud reports."""
    if all(machine.node for machine in machines):
        return machines
    nodes = nodes_of(machines, nodes_with_label(session.kube, pool.label, pool.value))
    names = {instance: node.name for instance, node in nodes.items()}
    return tuple(machine.model_copy(update={"node": names.get(machine.id, machine.node)}) for machine in machines)


def create(
    session: CloudSession, spec: PoolSpec, *, like: str, verify: bool = False, resuming: bool = False
) -> PoolPlan:
    """Return the plan that creates a pool; refuse an existing name, unless a run is resumed (``resuming``)."""
    session.must_offer("create", "creating a pool")
    original = session.find(like)
    existing = next((pool for pool in session.cloud.pools() if pool.name == spec.name), None)
    if existing and not resuming:
        raise InputError(f"cluster {session.name} has a pool {spec.name} already")
    if not existing:
        pool_rules.must_keep_a_node(original, spec.size)
        session.cloud.check_copy(original, spec)
    plan = pool_recipe.create(session.name, original, spec, existing=existing, verify=verify)
    if spec.differences:
        plan = plan.with_warnings(Finding.note("pool-settings", f"the new pool gets {spec.differences}"))
    return plan.with_warnings(*copy_warnings(session.cloud, original, spec))


def delete(session: CloudSession, ref: str, drain: Drain) -> PoolPlan:
    """Return the plan that drains a pool's nodes and deletes the pool; refuse a pool that the cluster needs."""
    session.must_offer("delete", "deleting a pool")
    pool = session.find(ref)
    pools = session.cloud.pools()
    pool_rules.must_keep_a_system_pool(pool, pools)
    pool_rules.must_be_deletable(pool)
    state = read_state(session)
    instances = session.cloud.instances(pool)
    must_have_own_nodes(session, instances, state.nodes)
    names = [node.name for node in members(pool, instances, state.nodes)]
    # Nodes may belong to no pool, like those of Karpenter and of EKS Auto Mode.
    has_other_nodes = any(node.takes_pods and node.name not in names for node in state.nodes)
    if len(pools) == 1 and not has_other_nodes:
        raise GuardError(
            f"{pool.name} is the last pool: the cluster would have no nodes that take pods",
            hint=f"create another one first: scaler pool create NAME --like {pool.name} --size {pool.target}",
        )
    if names and not pool.troubles:
        # The cloud would refuse the deletion after the drains. A pool with errors is exempt: it may never get idle.
        pool_rules.must_be_idle(pool)
    drained = check_drain(session, state, names, drain)
    plan = pool_recipe.delete(session.name, pool, identities=node_uids(state, names), pods=drained.pods, drain=drain)
    plan = extra_steps.with_hooks(plan, session.cluster.settings.hooks)
    plan = with_kept_servers(session.cloud, session.kube, plan, [pool])
    return plan.with_warnings(*prepaid_impact(instances), *drained.warnings)


def autoscale(session: CloudSession, ref: str, *, low: int | None, high: int | None, off: bool) -> PoolPlan:
    """Return the plan that sets min and max size, or switches the autoscaler off; None keeps the present value."""
    pool = session.find(ref)
    switchable = "autoscaler" in session.cloud.offers
    if off:
        session.must_offer("autoscaler", "an autoscaler that can be switched off")
    smallest_size = 1 if pool.system else 0
    least = (pool.min or smallest_size) if low is None else low
    most = pool.max if high is None else high
    if most is None and off:
        most = max(pool.target, least)
    if most is None:
        raise InputError(f"pool {pool.name} has no upper limit yet", hint="use --max")
    if least > most:
        raise InputError(f"--min {least} is more than --max {most}")
    on = (not off) if switchable else pool.autoscaled
    limits = Autoscaling(on=on, min=least, max=most)
    pool_rules.must_accept_limits(pool, limits)
    plan = pool_recipe.autoscale(session.name, pool, limits, off=off)
    if on and pool.limits and not pool.autoscaled:
        only_limits = f"scaler scale --pool {pool.name} --min {least} --max {most}"
        message = f"this turns the autoscaler of pool {pool.name} on; to change only the limits: {only_limits}"
        return plan.with_warnings(Finding.impact("autoscaler-turned-on", message))
    return plan
