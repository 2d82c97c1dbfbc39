"""Plan changes of a managed cluster's node pools.

A pool's size is always set as an absolute number. Nodes are removed by name and drained before, even if only a smaller
size was requested. The cloud chooses the nodes only if the operator allows it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.cloud import pool_rules
from scaler.errors import ConflictError, GuardError, InputError, NotOfferedError
from scaler.model.pools import Autoscaling
from scaler.plan.catalog.changes import ROLLBACK
from scaler.plan.plan import StepSpec
from scaler.plan.pool_plan import NodesToVerify, PoolPlan, PoolUnit, Wants
from scaler.plan.recipes import service
from scaler.plan.recipes.remove_node import pod_start_steps

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from scaler.model.hooks import Hook, HookAction
    from scaler.model.pools import Operation, Pool, PoolSpec
    from scaler.plan.plan import Drain, RecordedIdentity
    from scaler.plan.pods import Leaving
    from scaler.plan.pool_plan import Autoscaler, NodeMachine

# The limits of TKE, the only cloud that adds masters.
MIN_MASTERS, MAX_MASTERS = 3, 7
_UNTOUCHED = "all other pools, and all existing nodes"
_OTHER_NODES = "all other pools, and all other nodes"
# Drained machines are terminated together: that takes minutes, and most clouds run one operation on a pool at a time.
TERMINATED_AT_ONCE = 20


def size_of(pool: Pool, wanted: str) -> int:
    """Return the absolute size that ``10``, ``+3`` or ``-2`` means for ``pool``; raises InputError for other texts."""
    digits = wanted.lstrip("+-")
    if not digits.isdecimal() or len(wanted) - len(digits) > 1:
        raise InputError(f"--to {wanted}: not a size", hint="10, +3 or -2")
    number = int(digits)
    size = {"+": pool.target + number, "-": pool.target - number}.get(wanted[0], number)
    if size < 0:
        raise InputError(f"--to {wanted}: pool {pool.name} has {pool.target} nodes")
    return size


def must_be_idle(pool: Pool) -> None:
    """Refuse a pool that the cloud is changing already: the result of two changes at once is unpredictable."""
    if pool.state == "changing":
        raise ConflictError(
            f"the cloud is changing pool {pool.name} already",
            hint="wait until it is done: scaler status --watch",
            code=pool.cloud_state,
        )


def must_be_deletable(pool: Pool) -> None:
    """Refuse to drain a pool that the cloud would not delete afterwards."""
    if pool.protected:
        raise GuardError(
            f"pool {pool.name} is protected from deletion",
            hint="turn its deletion protection off in the cloud's console",
        )


def must_allow_size(
    pool: Pool, size: int, autoscaler: Autoscaler, *, going: bool = False, limits: Autoscaling | None = None
) -> None:
    """Refuse a size that the pool may not have; ``going`` means that the cloud is changing the pool to it already."""
    _must_accept_change(pool, autoscaler, going=going)
    if size != pool.target:
        must_divide_evenly(pool, size)
    _must_be_within_limits(pool, size, autoscaler, limits)


def must_allow_removal(pool: Pool, size: int, autoscaler: Autoscaler, limits: Autoscaling | None = None) -> None:
    """Refuse the size that remains after a removal of given machines; the zones may then differ in size."""
    # There is nothing for an autoscaler to undo if the size stays, as after the removal of an added server.
    _must_accept_change(pool, "keep" if size == pool.target else autoscaler, going=True)
    _must_be_within_limits(pool, size, autoscaler, limits)


def must_divide_evenly(pool: Pool, size: int) -> None:
    """Refuse a size that cannot be divided evenly, if the pool has the same number of nodes in each zone."""
    if pool.per_zone and size % max(len(pool.zones), 1):
        zones = len(pool.zones)
        low = size - size % zones
        raise GuardError(
            f"pool {pool.name} has {zones} zones of equal size: {size} is not a multiple of {zones}",
            hint=f"ask for {low} or {low + zones}",
        )


def _must_accept_change(pool: Pool, autoscaler: Autoscaler, *, going: bool) -> None:
    if pool.state == "deleting":
        raise ConflictError(f"pool {pool.name} is being deleted", code=pool.cloud_state)
    if not going:
        must_be_idle(pool)
    if pool.autoscaled and not autoscaler:
        raise pool_rules.AutoscaledError(
            f"an autoscaler resizes pool {pool.name} between {pool.min} and {pool.max}: it may change the size again",
            hint=f"use --autoscaler keep, pin (set min and max to this size) or disable; or change its limits: "
            f"scaler scale --pool {pool.name} --min SIZE --max SIZE",
        )


def _must_be_within_limits(pool: Pool, size: int, autoscaler: Autoscaler, limits: Autoscaling | None) -> None:
    if limits or (pool.autoscaled and autoscaler in {"pin", "disable"}):
        # The present limits are replaced.
        return
    for which, limit, beyond in (("max", pool.max, size > (pool.max or 0)), ("min", pool.min, size < (pool.min or 0))):
        if limit is not None and beyond:
            raise GuardError(
                f"pool {pool.name} has {which} {limit}, {size} was requested",
                hint=f"change the limit: scaler scale --pool {pool.name} --{which} {size}",
            )


def step_for(name: str, hosts: Iterable[str], *, when: bool = True) -> tuple[StepSpec, ...]:
    """Return the step, or none if it is not needed or has nothing to act on."""
    hosts = tuple(hosts)
    return (StepSpec(step=name, hosts=hosts),) if when and hosts else ()


def grow(  # noqa: PLR0913 - all but three are named
    cluster: str,
    pool: Pool,
    size: int,
    *,
    autoscaler: Autoscaler = "",
    limits: Autoscaling | None = None,
    rollback: bool = False,
    begun: Operation | None = None,
    settled: bool = False,
    verify: NodesToVerify | None = None,
) -> PoolPlan:
    """Return the plan that resizes ``pool`` to ``size``, and gives it new ``limits``.

    ``settled`` means that the pool has this size and all nodes are Ready, so that no resize is requested.
    """
    autoscaling = limits or _autoscaling(pool, size, autoscaler)
    if size < pool.target and not pool.accepts_size:
        _must_follow_max(pool, size, autoscaling)
    steps = (
        *_resize_steps(pool, size, autoscaling, settled=settled),
        *step_for("pool_nodes_ready", [pool.name], when=not settled),
        *step_for("pool_nodes_verified", [pool.name], when=verify is not None),
    )
    warnings = [error.sentence for error in pool.troubles]
    if autoscaler == "keep" and pool.autoscaled and steps and not limits:
        warnings.append(f"the autoscaler of pool {pool.name} stays on, and may change the size again")
    warnings += _off_already([pool], autoscaler) if steps else []
    return PoolPlan(
        change="scale",
        cluster=cluster,
        hosts=(PoolUnit(name=pool.name, what="pool", id=pool.id),),
        steps=steps,
        present=() if steps else (pool.name,),
        warnings=tuple(warnings),
        untouched=_UNTOUCHED if size >= pool.target else "all other pools",
        on_failure="undo" if rollback else "stop",
        wants=Wants(
            pool=pool.id,
            size=size,
            before=pool.target,
            original_size=pool.target,
            autoscaling=autoscaling,
            autoscaler=autoscaler,
            begun=begun,
            verify=verify,
        ),
    )


def _must_follow_max(pool: Pool, size: int, limits: Autoscaling | None) -> None:
    """Refuse a smaller size that a pool that accepts no size would not reach with ``limits``."""
    if limits and (not limits.on or pool.enforces_max or pool.actual <= size):
        return
    drain = "leave out --provider-picks, so that scaler drains and removes nodes; or " if pool.actual > size else ""
    raise NotOfferedError(
        f"the cloud accepts no smaller size for pool {pool.name} while its autoscaler is on",
        hint=f"{drain}use --to {size} --autoscaler disable",
    )


def _resize_steps(pool: Pool, size: int, limits: Autoscaling | None, *, settled: bool) -> tuple[StepSpec, ...]:
    """Return the steps that set the size and the limits, in an order that the cloud accepts."""
    resize = step_for("pool_sized", [pool.name], when=not settled)
    if limits is None:
        return resize
    # A pool that accepts no size follows its min, which is lowered again afterwards.
    follows_min = limits.on and not pool.accepts_size and size > max(pool.target, limits.min)
    set_limits = step_for("pool_autoscaling_set", [pool.name], when=follows_min or not pool.has(limits))
    if size == pool.target:
        is_busy = pool.strict_limits and pool.state == "changing"
        return (*resize, *set_limits) if is_busy else (*set_limits, *resize)
    accepts_limits = not pool.strict_limits or limits.min <= pool.target <= limits.max
    if pool.autoscaled and accepts_limits and not follows_min:
        # With the old limits, the autoscaler could undo the resize.
        return (*set_limits, *resize)
    # In this order, the limits include the size at all times.
    prepare = step_for("pool_limits_prepared", [pool.name], when=pool.limits_for(size, limits) != pool.limits)
    return (*prepare, *resize, *set_limits)


def _autoscaling(pool: Pool, size: int, autoscaler: Autoscaler) -> Autoscaling | None:
    """Return the autoscaler settings for a pool that is resized to ``size``; None if they do not change."""
    if autoscaler == "keep" and not pool.accepts_size and size > pool.target:
        # It grows by a higher min, and then gets these limits back.
        return pool.limits
    if not pool.autoscaled or autoscaler not in {"pin", "disable"}:
        return None
    if autoscaler == "disable":
        return Autoscaling(on=False, min=pool.min or 0, max=pool.max or 0).including(size)
    pinned = Autoscaling(on=True, min=size, max=size)
    return None if pool.has(pinned) else pinned


def _off_already(pools: Iterable[Pool], autoscaler: Autoscaler) -> list[str]:
    """Return a message for each pool whose autoscaler is off already: ``disable`` changes nothing there."""
    off = [pool.name for pool in pools if not pool.autoscaled]
    return [f"pool {name} has no autoscaler on: there is none to disable" for name in off if autoscaler == "disable"]


class MachineRemoval(NamedTuple):
    """The machines to remove, by the name of their Node, and their ``pools``.

    ``not_ready`` are the Nodes whose pods end only with their machines. ``missing`` is the number of machines that were
    requested, never arrived, and are given up.
    """

    machines: Mapping[str, NodeMachine]
    pools: Mapping[str, Pool]
    identities: Mapping[str, RecordedIdentity]
    pods: Sequence[Leaving]
    warnings: tuple[str, ...] = ()
    not_ready: Collection[str] = ()
    missing: int = 0

    def sizes(self) -> dict[str, int]:
        """Return the size of each pool after the removal."""
        pools_of_machines = [machine.pool for machine in self.machines.values() if machine.lowers_size]
        return {
            name: max(pool.target - self.missing - pools_of_machines.count(name), 0)
            for name, pool in self.pools.items()
        }


def shrink(
    cluster: str,
    removal: MachineRemoval,
    drain: Drain,
    *,
    max_unavailable: int,
    autoscaler: Autoscaler = "",
    limits: Autoscaling | None = None,
) -> PoolPlan:
    """Return the plan that drains the nodes, ``max_unavailable`` at a time, and terminates their machines.

    An autoscaler is disabled before the removal. It is pinned, or gets its new ``limits``, after it: with a max below
    the present size, the cloud would terminate machines at once, and not necessarily these.
    """
    names, identities, sizes = list(removal.machines), removal.identities, removal.sizes()
    new_limits = {}
    for pool in removal.pools.values():
        leaving = sum(machine.pool == pool.id and machine.lowers_size for machine in removal.machines.values())
        pool_rules.must_keep_a_node(pool, min(sizes[pool.id], pool.actual - leaving))
        if wanted := limits or _autoscaling(pool, sizes[pool.id], autoscaler):
            pool_rules.must_accept_limits(pool, wanted)
            new_limits[pool.id] = wanted
    if len(removal.pools) > 1 and new_limits:
        raise GuardError(
            f"--autoscaler {autoscaler}: the nodes belong to the pools {', '.join(sorted(removal.pools))}",
            hint="name the nodes of one pool at a time",
        )
    disables = bool(new_limits) and autoscaler == "disable"
    limits_after = bool(new_limits) and not disables
    below_min = any(sizes[pool.id] < (pool.min or 0) for pool in removal.pools.values())
    running = [name for name in names if not removal.machines[name].terminating]
    steps = [
        # The cloud may accept no other change before these have ended.
        *step_for("pool_instances_removed", (name for name in names if name not in running)),
        *pod_start_steps(running, removal.pods),
        *step_for("pool_autoscaling_set", names, when=disables),
        *step_for("pool_limits_prepared", running, when=limits_after and below_min),
        *step_for("pool_requests_withdrawn", running, when=bool(removal.missing)),
        *step_for("nodes_cordoned", (name for name in running if name in identities)),
        *_drain_and_terminate(removal, running, max_unavailable),
        *step_for("pool_autoscaling_set", names, when=limits_after),
    ]
    return PoolPlan(
        change="remove-node",
        cluster=cluster,
        hosts=tuple(PoolUnit(name=name, what="node", id=removal.machines[name].instance) for name in names),
        steps=tuple(steps),
        warnings=(*removal.warnings, *_off_already(removal.pools.values(), autoscaler)),
        untouched=_OTHER_NODES,
        removes_from="workers",
        drain=drain,
        identities=dict(identities),
        pods=tuple(removal.pods),
        wants=Wants(
            pool=next(iter(new_limits), ""),
            autoscaling=next(iter(new_limits.values()), None),
            autoscaler=autoscaler,
            machines=dict(removal.machines),
            sizes=sizes,
            names=_names_of(removal.pools.values()),
        ),
    )


def _drain_and_terminate(removal: MachineRemoval, names: Sequence[str], max_unavailable: int) -> list[StepSpec]:
    steps: list[StepSpec] = []
    # Machines without a Node come first: they could join during the drains, and get pods.
    without_node = [name for name in names if name not in removal.identities]
    for start in range(0, len(without_node), TERMINATED_AT_ONCE):
        steps += step_for("pool_instances_removed", without_node[start : start + TERMINATED_AT_ONCE])
    nodes = [name for name in names if name in removal.identities]
    drained: list[str] = []
    for start in range(0, len(nodes), max_unavailable):
        batch = nodes[start : start + max_unavailable]
        steps += service.take_out(batch, stops=True)
        drained += batch
        # A budget may allow the next eviction only once the pods of a broken node have ended.
        if len(drained) >= TERMINATED_AT_ONCE or any(name in removal.not_ready for name in batch):
            steps += step_for("pool_instances_removed", drained)
            drained = []
    return [*steps, *step_for("pool_instances_removed", drained)]


def _names_of(pools: Iterable[Pool]) -> dict[str, str]:
    return {pool.id: pool.name for pool in pools if pool.name != pool.id}


def keep_nodes(removal: PoolPlan, run: str, staying: Collection[str], terminating: Collection[str]) -> PoolPlan:
    """Return the rollback of the unfinished ``run`` of ``removal``; it fails for the ``terminating`` nodes."""
    hosts = tuple(host for host in removal.hosts if host.name in staying or host.name in terminating)
    machines = {name: machine for name, machine in removal.wants.machines.items() if name in terminating}
    return PoolPlan(
        change=ROLLBACK,
        cluster=removal.cluster,
        hosts=hosts,
        steps=step_for("pool_nodes_kept", (host.name for host in hosts)),
        warnings=tuple(f"{name} is not rolled back: its termination was requested" for name in machines),
        untouched="the sizes and the limits of all pools",
        identities=removal.identities,
        rolls_back=run,
        wants=Wants(machines=machines),
    )


def create(cluster: str, like: Pool, spec: PoolSpec, *, existing: Pool | None, verify: bool = False) -> PoolPlan:
    """Return the plan that creates a pool like another one; for an ``existing`` pool, only wait for its nodes."""
    must_divide_evenly(like, spec.size)
    # Such a pool starts with its size as its min, and gets the real min when its nodes are there.
    limits = spec.bounds_like(like)
    lowers_min = not like.accepts_size and limits.on and limits.min < spec.size
    return PoolPlan(
        change="pool-create",
        cluster=cluster,
        hosts=(PoolUnit(name=spec.name, what="pool", id=existing.id if existing else ""),),
        steps=(
            *step_for("pool_created", [spec.name], when=existing is None),
            *step_for("pool_nodes_ready", [spec.name]),
            *step_for("pool_nodes_verified", [spec.name], when=verify),
            *step_for("pool_autoscaling_set", [spec.name], when=lowers_min),
        ),
        untouched=_UNTOUCHED,
        on_failure="stop",
        wants=Wants(
            pool=like.id,
            names=_names_of([like]),
            spec=spec,
            size=spec.size,
            before=0,
            original_nodes={},
            autoscaling=limits if lowers_min else None,
            verify=NodesToVerify(which="new") if verify else None,
        ),
    )


def delete(
    cluster: str, pool: Pool, *, identities: Mapping[str, RecordedIdentity], pods: Sequence[Leaving], drain: Drain
) -> PoolPlan:
    """Return the plan that deletes ``pool``, after all of its Nodes are cordoned and drained."""
    nodes = tuple(identities)
    units = [*(PoolUnit(name=name, what="node") for name in nodes), PoolUnit(name=pool.name, what="pool", id=pool.id)]
    return PoolPlan(
        change="pool-delete",
        cluster=cluster,
        hosts=tuple(units),
        steps=(
            *pod_start_steps(nodes, pods),
            *step_for("nodes_cordoned", nodes),
            *service.take_out(nodes, stops=True),
            # This step includes the Nodes, so that they are uncordoned if the pool is not deleted after all.
            *step_for("pool_deleted", [*nodes, pool.name]),
        ),
        untouched="all other pools",
        on_failure="undo-all",
        removes_from="workers",
        drain=drain,
        identities=dict(identities),
        pods=tuple(pods),
        wants=Wants(pool=pool.id, size=0, before=pool.target),
    )


def autoscale(cluster: str, pool: Pool, wanted: Autoscaling, *, off: bool = False) -> PoolPlan:
    """Return the plan that sets min and max size and the autoscaler; it is empty if they are set already."""
    unchanged = pool.has(wanted)
    if not unchanged and not wanted.min <= pool.target <= wanted.max:
        size = min(max(pool.target, wanted.min), wanted.max)
        hint = f"set the size first: scaler scale --pool {pool.name} --to {size}"
        if pool.limits and wanted.on == pool.autoscaled and wanted.max:
            hint = f"change the size too: scaler scale --pool {pool.name} --min {wanted.min} --max {wanted.max}"
        raise GuardError(
            f"pool {pool.name} has {pool.target} nodes: with min {wanted.min} and max {wanted.max} the cloud would "
            "terminate or start nodes at once",
            hint=hint,
        )
    return PoolPlan(
        change="pool-autoscale",
        cluster=cluster,
        hosts=(PoolUnit(name=pool.name, what="pool", id=pool.id),),
        steps=step_for("pool_autoscaling_set", [pool.name], when=not unchanged),
        present=(pool.name,) if unchanged else (),
        untouched="the size of the pool, and all nodes",
        on_failure="stop",
        wants=Wants(pool=pool.id, autoscaling=wanted, autoscaler="disable" if off else ""),
    )


def add_masters(
    cluster: str, existing: Sequence[str], machines: Sequence[str], *, allow_even: bool = False
) -> PoolPlan:
    """Return the plan that adds ``machines`` as masters, without those that are masters already."""
    new = [name for name in machines if name not in existing]
    total = len(existing) + len(new)
    if new and not MIN_MASTERS <= total <= MAX_MASTERS:
        raise GuardError(
            f"the cluster would have {total} masters, and the cloud allows {MIN_MASTERS} to {MAX_MASTERS}",
            hint=f"it has {len(existing)}: name {'fewer' if total > MAX_MASTERS else 'more'} machines",
        )
    if new and total % 2 == 0 and not allow_even:
        raise GuardError(
            f"{total} masters are an even number: they tolerate no more failures than {total - 1}",
            hint="add one more or one less, or use --allow-even",
        )
    return PoolPlan(
        change="add-master",
        cluster=cluster,
        hosts=tuple(PoolUnit(name=name, what="machine") for name in new),
        steps=step_for("cloud_masters_added", new),
        present=tuple(name for name in machines if name in existing),
        untouched="all pools",
        on_failure="stop",
        wants=Wants(masters=total, before=len(existing)),
    )


def suspend_rebalancing(plan: PoolPlan) -> PoolPlan:
    """Return ``plan``, which terminates machines, with the suspension of zone rebalancing before its first cordon."""
    at = next(at for at, spec in enumerate(plan.steps) if spec.step == "nodes_cordoned" or spec.has("terminates"))
    suspend = step_for("pool_rebalancing_suspended", plan.hosts_of("terminates"))
    return plan.model_copy(update={"steps": (*plan.steps[:at], *suspend, *plan.steps[at:])})


def with_hooks(plan: PoolPlan, hooks: Sequence[Hook]) -> PoolPlan:
    """Return ``plan`` with the steps that run ``hooks`` around each drain, and after a drained node is removed."""
    drained = set(plan.hosts_of("drains"))

    def hook_step(step: str, action: HookAction, beside: StepSpec) -> list[StepSpec]:
        nodes = tuple(name for name in beside.hosts if name in drained)
        names = tuple(hook.name for hook in hooks if action in hook.at)
        # The first step also records the nodes for the later hooks.
        is_needed = hooks if action == "before-drain" else names
        return [StepSpec(step=step, hosts=nodes, hooks=names)] if nodes and is_needed else []

    steps: list[StepSpec] = []
    for spec in plan.steps:
        if spec.step == "traffic_stopped":
            steps += hook_step("pool_hooks_before_drain", "before-drain", spec)
        steps.append(spec)
        if spec.has("drains"):
            steps += hook_step("pool_hooks_after_drain", "after-drain", spec)
        if spec.step in {"pool_instances_removed", "pool_deleted"}:
            steps += hook_step("pool_hooks_after_remove", "after-remove", spec)
    return plan.model_copy(update={"steps": tuple(steps)})


def restart_round(done: Sequence[StepSpec], nodes: Sequence[str], pools: Sequence[str]) -> tuple[StepSpec, ...]:
    """Return the first steps of a run that continues a replacement at the round of ``nodes``, after ``done``."""
    # Each run resumes the rebalancing of zones at its end.
    suspended = any(spec.step == "pool_rebalancing_suspended" for spec in done)
    return (*step_for("pool_grown", (*nodes, *pools)), *step_for("pool_rebalancing_suspended", nodes, when=suspended))


def await_masters(plan: PoolPlan) -> tuple[StepSpec, ...]:
    """Return the step that resumes ``plan``: it skips machines that are masters already, and waits for all of them."""
    return step_for("cloud_masters_added", (host.name for host in plan.hosts))


def await_deletion(plan: PoolPlan) -> tuple[StepSpec, ...]:
    """Return the step that resumes ``plan`` while the cloud deletes its pool."""
    return step_for("pool_deleted", [plan.hosts[-1].name])
