"""Plan the removal of nodes of a managed cluster: find their machines, and check what happens to each pod."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients import kube
from scaler.cloud import cluster_autoscaler, pool_rules, rebalancing
from scaler.cloud.machines import Machines, failed_beyond_size, holding_a_place, prepaid_impact
from scaler.cloud.own_nodes import must_have_own_nodes
from scaler.cloud.recipes import extra_steps
from scaler.cloud.recipes import removal as removal_recipe
from scaler.cloud.recipes.removal import MachineRemoval
from scaler.cloud.servers.kept import with_kept_servers
from scaler.cloud.session import api_version
from scaler.drain.check import check_drain
from scaler.engine import unknown_names
from scaler.errors import InputError, NotOfferedError
from scaler.model.plans.plan import RecordedIdentity
from scaler.model.plans.pool_plan import NodeMachine
from scaler.model.state import ClusterState

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from scaler.cloud.session import CloudSession
    from scaler.model.drain import Drain
    from scaler.model.findings import Finding
    from scaler.model.plans.pool_plan import Autoscaler, PoolPlan
    from scaler.model.pools import Autoscaling, Instance, Pool
    from scaler.model.workload import Workload


class RemovalOptions(NamedTuple):
    """How nodes are removed. A pool that is scaled may get new ``limits``, and gives up its missing machines."""

    drain: Drain
    max_unavailable: int = 1
    autoscaler: Autoscaler = ""
    limits: Autoscaling | None = None
    give_up_missing: bool = False
    # Whether the machines keep running; by default, only added servers do.
    keep: bool | None = None


def prepare(
    session: CloudSession,
    names: Sequence[str],
    options: RemovalOptions,
    *,
    progress: Callable[[str], None],
    known: Mapping[str, NodeMachine] | None = None,
) -> PoolPlan:
    """Find the machines of the Nodes called ``names`` and return the plan that removes them; change nothing.

    ``known`` are machines that an earlier run found: their Nodes may be deleted by now.
    """
    session.must_offer("remove-instances", "terminating given nodes")
    if options.keep and "add-instances" not in session.cloud.offers:
        raise NotOfferedError(
            f"--keep-instances is not offered by this provider ({session.cloud.title})",
            hint=f"terminate the instances: scaler remove-node {shlex.join(names)}",
        )
    for name in names:
        if names.count(name) > 1:
            raise InputError(f"{name} is given twice")
    progress(f"reading cluster {session.name}")
    state = read_state(session)
    machines = Machines(session.cloud, session.cloud.pools(), state.nodes)
    found = _find_machines(names, machines, known or {})
    absent = tuple(name for name in names if name not in found)
    if known is None:
        unknown_names.must_be_known(session, absent, "nodes", [node.name for node in state.nodes])
        for pool_id in {machine.pool for machine in found.values()}:
            pool = machines.pools[pool_id]
            session.must_be_free(pool)
            pool_rules.must_be_idle(pool)
            must_have_own_nodes(session, machines.in_pool(pool), state.nodes, machines)
    plan = _plan(session, found, machines, state, None, options)
    return plan.model_copy(update={"present": absent})


def _find_machines(
    names: Sequence[str], machines: Machines, known: Mapping[str, NodeMachine]
) -> dict[str, NodeMachine]:
    """Return the machine for each of ``names`` that still has a Node or a machine."""
    found = {}
    for name in names:
        machine = machines.find(name, known.get(name))
        if machine is None:
            continue
        pool = machines.pools[machine.pool]
        if machine.instance in failed_beyond_size(pool, machines.in_pool(pool)):
            # Like an attached machine, it is not part of the pool's size.
            machine = machine.model_copy(update={"attached": True})
        found[name] = machine
    return found


def plan_for(
    session: CloudSession,
    pool: Pool,
    leaving: Mapping[str, Instance],
    state: ClusterState,
    workload: Workload,
    options: RemovalOptions,
) -> PoolPlan:
    """Return the plan that removes machines of ``pool``; ``leaving`` has the chosen machines by Node name.

    ``state`` and ``workload`` are those that the choice was made from.
    """
    found = {name: NodeMachine.from_instance(pool, instance) for name, instance in leaving.items()}
    machines = Machines(session.cloud, [pool], state.nodes)
    return _plan(session, found, machines, state, workload, options)


def read_state(session: CloudSession) -> ClusterState:
    """Read the Nodes."""
    return ClusterState(server_version=api_version(session.kube), nodes=tuple(kube.nodes(session.kube)))


def node_uids(state: ClusterState, names: Iterable[str]) -> dict[str, RecordedIdentity]:
    """Return the UIDs of the Nodes called ``names``."""
    # Identify a Node only by its UID, not by its machine ID: a Node of the same name may be on another machine.
    nodes = filter(None, map(state.node, names))
    return {node.name: RecordedIdentity(uid=node.metadata.uid) for node in nodes}


def _plan(
    session: CloudSession,
    leaving: Mapping[str, NodeMachine],
    machines: Machines,
    state: ClusterState,
    workload: Workload | None,
    options: RemovalOptions,
) -> PoolPlan:
    """Return the plan that removes the ``leaving`` machines, or refuse it."""
    pools = {machine.pool: machines.pools[machine.pool] for machine in leaving.values()}
    forecast = check_drain(session, state, leaving, options.drain, workload=workload)
    leaving_ids = {machine.instance for machine in leaving.values()}
    warnings: list[Finding] = []
    missing = 0
    for pool in pools.values():
        warnings += prepaid_impact(each for each in machines.in_pool(pool) if each.id in leaving_ids)
        if options.give_up_missing:
            # Only ``scale`` and its resumption do that, so there is one pool.
            missing = max(pool.target - len(holding_a_place(pool, machines.in_pool(pool))), 0)
    warnings += forecast.warnings
    for pool, crowded in machines.crowded(leaving):
        warnings += rebalancing.of_uneven_zones(session, pool, crowded, options.drain)
    removal = MachineRemoval(
        machines=machines.in_order(leaving),
        pools=pools,
        identities=node_uids(state, leaving),
        pods=forecast.pods,
        warnings=tuple(warnings),
        not_ready={node.name for node in state.nodes if not node.ready},
        missing=missing,
    )
    for pool_id, size in removal.sizes().items():
        cluster_autoscaler.must_be_switchable(session, pools[pool_id], options.autoscaler)
        pool_rules.must_allow_removal(pools[pool_id], size, options.autoscaler, options.limits)
    plan = removal_recipe.shrink(
        session.name,
        removal,
        options.drain,
        max_unavailable=options.max_unavailable,
        autoscaler=options.autoscaler,
        limits=options.limits,
    )
    plan = extra_steps.with_hooks(plan, session.cluster.settings.hooks)
    plan = with_kept_servers(session.cloud, session.kube, plan, pools.values(), keep=options.keep)
    plan = rebalancing.with_steps(session, plan, pools.values())
    return cluster_autoscaler.with_warning(session, pools.values(), plan)
