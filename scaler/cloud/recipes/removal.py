"""Remove given nodes of pools.

    [disable the autoscaler] → cordon → drain in batches → terminate the machines → [set the limits]

An autoscaler is pinned, or gets its new limits, only after the removal: with a max below the present size, the cloud
would terminate machines at once, and not necessarily these.
"""

from __future__ import annotations

from itertools import batched
from typing import TYPE_CHECKING, NamedTuple

from scaler.cloud import pool_rules
from scaler.cloud.recipes.common import limits_for_option, names_by_id, nothing_to_disable
from scaler.cloud.steps.keep_nodes import KEEP_NODES
from scaler.cloud.steps.pools import PREPARE_LIMITS, SET_AUTOSCALING
from scaler.cloud.steps.remove_instances import REMOVE_INSTANCES
from scaler.cloud.steps.resize_pool import WITHDRAW_REQUESTS
from scaler.drain import recipe as drain_recipe
from scaler.drain.recipe import pod_start_steps
from scaler.drain.steps.cordon import CORDON_NODES
from scaler.errors import GuardError
from scaler.model.findings import Finding
from scaler.model.plans.changes import ROLLBACK
from scaler.model.plans.pool_plan import PoolPlan, PoolUnit, Wants
from scaler.model.plans.recipe import only_if, together

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from scaler.model.drain import Drain
    from scaler.model.plans.plan import RecordedIdentity, StepSpec
    from scaler.model.plans.pods import Leaving
    from scaler.model.plans.pool_plan import Autoscaler, NodeMachine
    from scaler.model.pools import Autoscaling, Pool

# Drained machines are terminated together: that takes minutes, and most clouds run one operation on a pool at a time.
TERMINATED_AT_ONCE = 20


class MachineRemoval(NamedTuple):
    """The machines to remove, by the name of their Node, and their ``pools``.

    ``not_ready`` are the Nodes whose pods end only with their machines. ``missing`` is the number of machines that were
    requested, never arrived, and are given up.
    """

    machines: Mapping[str, NodeMachine]
    pools: Mapping[str, Pool]
    identities: Mapping[str, RecordedIdentity]
    pods: Sequence[Leaving]
    warnings: tuple[Finding, ...] = ()
    not_ready: Collection[str] = ()
    missing: int = 0

    def sizes(self) -> dict[str, int]:
        """Return the size of each pool after the removal."""
        return {pool.id: max(pool.target - self.missing - self.leaving(pool), 0) for pool in self.pools.values()}

    def leaving(self, pool: Pool) -> int:
        """Return the number of machines whose removal lowers the size of ``pool``."""
        return sum(machine.pool == pool.id and machine.lowers_size for machine in self.machines.values())


def shrink(
    cluster: str,
    removal: MachineRemoval,
    drain: Drain,
    *,
    max_unavailable: int,
    autoscaler: Autoscaler = "",
    limits: Autoscaling | None = None,
) -> PoolPlan:
    """Return the plan that drains the nodes, ``max_unavailable`` at a time, and terminates their machines."""
    sizes = removal.sizes()
    for pool in removal.pools.values():
        pool_rules.must_keep_a_node(pool, min(sizes[pool.id], pool.actual - removal.leaving(pool)))
    limited_pool, new_limits = _new_limits(removal, autoscaler, limits)
    disables_first = new_limits is not None and autoscaler == "disable"
    sets_limits_last = new_limits is not None and not disables_first
    falls_below_min = any(sizes[pool.id] < (pool.min or 0) for pool in removal.pools.values())

    names = list(removal.machines)
    terminating = [name for name in names if removal.machines[name].terminating]
    running = [name for name in names if name not in terminating]
    with_node = [name for name in running if name in removal.identities]
    steps = [
        # The cloud may accept no other change before the terminations of an earlier run have ended.
        *together(terminating, REMOVE_INSTANCES),
        *pod_start_steps(running, removal.pods),
        *together(names, *only_if(disables_first, SET_AUTOSCALING)),
        *together(running, *only_if(sets_limits_last and falls_below_min, PREPARE_LIMITS)),
        *together(running, *only_if(removal.missing, WITHDRAW_REQUESTS)),
        *together(with_node, CORDON_NODES),
        *_drain_and_terminate(removal, running, max_unavailable),
        *together(names, *only_if(sets_limits_last, SET_AUTOSCALING)),
    ]
    return PoolPlan(
        change="remove-node",
        cluster=cluster,
        hosts=tuple(PoolUnit(name=name, what="node", id=removal.machines[name].instance) for name in names),
        steps=tuple(steps),
        warnings=(*removal.warnings, *nothing_to_disable(removal.pools.values(), autoscaler)),
        untouched="all other pools, and all other nodes",
        removes_from="workers",
        drain=drain,
        identities=dict(removal.identities),
        pods=tuple(removal.pods),
        wants=Wants(
            pool=limited_pool,
            autoscaling=new_limits,
            autoscaler=autoscaler,
            machines=dict(removal.machines),
            sizes=sizes,
            names=names_by_id(removal.pools.values()),
        ),
    )


def _new_limits(
    removal: MachineRemoval, autoscaler: Autoscaler, requested: Autoscaling | None
) -> tuple[str, Autoscaling | None]:
    """Return the ID of the pool that gets new limits, if any, and these limits; a plan sets those of one pool only."""
    sizes = removal.sizes()
    for pool in removal.pools.values():
        limits = requested or limits_for_option(pool, sizes[pool.id], autoscaler)
        if limits is None:
            continue
        pool_rules.must_accept_limits(pool, limits)
        if len(removal.pools) > 1:
            raise GuardError(
                f"--autoscaler {autoscaler}: the nodes belong to the pools {', '.join(sorted(removal.pools))}",
                hint="name the nodes of one pool at a time",
            )
        return pool.id, limits
    return "", None


def _drain_and_terminate(removal: MachineRemoval, names: Sequence[str], max_unavailable: int) -> list[StepSpec]:
    steps: list[StepSpec] = []
    # Machines without a Node come first: they could join during the drains, and get pods.
    without_node = [name for name in names if name not in removal.identities]
    for batch in batched(without_node, TERMINATED_AT_ONCE, strict=False):
        steps += together(batch, REMOVE_INSTANCES)
    nodes = [name for name in names if name in removal.identities]
    drained: list[str] = []
    for batch in batched(nodes, max_unavailable, strict=False):
        steps += drain_recipe.take_out(batch, stops=True)
        drained += batch
        # A budget may allow the next eviction only once the pods of a broken node have ended.
        if len(drained) >= TERMINATED_AT_ONCE or any(name in removal.not_ready for name in batch):
            steps += together(drained, REMOVE_INSTANCES)
            drained = []
    return [*steps, *together(drained, REMOVE_INSTANCES)]


def keep_nodes(removal: PoolPlan, run: str, staying: Collection[str], terminating: Collection[str]) -> PoolPlan:
    """Return the rollback of the unfinished ``run`` of ``removal``; it fails for the ``terminating`` nodes."""
    hosts = tuple(host for host in removal.hosts if host.name in staying or host.name in terminating)
    machines = {name: machine for name, machine in removal.wants.machines.items() if name in terminating}
    message = "it is not rolled back: its termination was requested"
    too_late = Finding.unmet("termination-requested", message, fix=f"finish it: scaler runs resume {run}")
    return PoolPlan(
        change=ROLLBACK,
        cluster=removal.cluster,
        hosts=hosts,
        steps=together((host.name for host in hosts), KEEP_NODES),
        warnings=tuple(too_late.about(name) for name in machines),
        untouched="the sizes and the limits of all pools",
        identities=removal.identities,
        rolls_back=run,
        wants=Wants(machines=machines),
    )
