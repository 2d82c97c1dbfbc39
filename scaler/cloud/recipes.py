"""Plan changes of a managed cluster's node pools.

    grow:    (set autoscaling) → set the size → wait until the instances run and their Nodes are Ready → (smoke tests)
    shrink:  check that new pods start → cordon all nodes → drain some → terminate their instances → lower the size

A pool's size is always set as an absolute number. Nodes are removed by name and drained before, even if only a smaller
size was requested. The cloud chooses the nodes only if the operator allows it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.errors import ConflictError, GuardError, InputError
from scaler.model.pools import Autoscaling
from scaler.plan.plan import StepSpec
from scaler.plan.pool_plan import PoolPlan, Unit, Verify, Wants
from scaler.plan.recipes.remove_node import checked

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from scaler.model.pools import Operation, Pool, PoolSpec
    from scaler.plan.plan import Drain, Seen
    from scaler.plan.pods import Leaving
    from scaler.plan.pool_plan import Autoscaler, Machine

GROW, SHRINK, CREATE, DELETE, AUTOSCALE, MASTERS = (
    "scale",
    "remove-node",
    "pool-create",
    "pool-delete",
    "pool-autoscale",
    "add-master",
)
_UNTOUCHED = "all other pools, and every node that is there"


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
            code=pool.told,
        )


def may_have(pool: Pool, size: int, autoscaler: Autoscaler, *, going: bool = False) -> None:
    """Refuse a size that the pool may not have; ``going`` means that the cloud is changing the pool to it already."""
    _may_change(pool, autoscaler, going=going)
    if size != pool.target:
        must_divide(pool, size)
    # A pinned autoscaler gets the new size as its min and max, so the present ones do not limit it.
    if not (autoscaler == "pin" and pool.autoscaled):
        _within(pool, size)


def may_lose(pool: Pool, size: int, autoscaler: Autoscaler) -> None:
    """Refuse the size that remains after a removal of given machines; the zones may then differ in size.

    The present min and max apply, also with ``pin``, which changes them only after the removal.
    """
    _may_change(pool, autoscaler, going=True)
    _within(pool, size)


def must_divide(pool: Pool, size: int) -> None:
    """Refuse a size that cannot be divided evenly, if the pool has the same number of nodes in each zone."""
    if pool.per_zone and size % max(len(pool.zones), 1):
        zones = len(pool.zones)
        low = size - size % zones
        raise GuardError(
            f"pool {pool.name} has {zones} zones with as many nodes in each: {size} is not a multiple of {zones}",
            hint=f"ask for {low} or {low + zones}",
        )


def _may_change(pool: Pool, autoscaler: Autoscaler, *, going: bool) -> None:
    if pool.state == "deleting":
        raise ConflictError(f"pool {pool.name} is being deleted", code=pool.told)
    if not going:
        must_be_idle(pool)
    if pool.autoscaled and not autoscaler:
        raise GuardError(
            f"an autoscaler moves pool {pool.name} between {pool.min} and {pool.max}: it may change the size again",
            hint="use --autoscaler keep, pin (it may have this size only) or disable; or change its limits: "
            f"scaler pool autoscale {pool.name} --min SIZE --max SIZE",
        )


def _within(pool: Pool, size: int) -> None:
    for bound, over in ((pool.max, size > (pool.max or 0)), (pool.min, size < (pool.min or 0))):
        if bound is not None and over:
            which = "max" if bound == pool.max and size > bound else "min"
            raise GuardError(
                f"pool {pool.name} has {which} {bound}, {size} was requested",
                hint=f"change the limit: scaler pool autoscale {pool.name} --{which} {size}",
            )


def grow(
    cluster: str,
    pool: Pool,
    size: int,
    *,
    autoscaler: Autoscaler = "",
    rollback: bool = False,
    begun: Operation | None = None,
    settled: bool = False,
    verify: Verify | None = None,
) -> PoolPlan:
    """Return the plan that resizes ``pool`` to ``size``.

    ``settled`` means that the pool has this size and all nodes are Ready, so that no resize is requested.
    """
    steps = ["pool_sized", "pool_nodes_ready"] if not settled else []
    steps += ["pool_nodes_verified"] if verify else []
    autoscaling = _autoscaling(pool, size, autoscaler)
    if autoscaling:
        steps.insert(0, "pool_autoscaling_set")
    items = [error.sentence for error in pool.troubles]
    if autoscaler == "keep" and pool.autoscaled and steps:
        items.append(f"the autoscaler of pool {pool.name} stays, and may change the size again")
    items += _off_already([pool], autoscaler) if steps else []
    return PoolPlan(
        change=GROW,
        cluster=cluster,
        hosts=(Unit(name=pool.name, what="pool", id=pool.id),),
        steps=tuple(StepSpec(step=step, hosts=(pool.name,)) for step in steps),
        present=() if steps else (pool.name,),
        warnings=tuple(items),
        untouched=_UNTOUCHED,
        on_failure="undo" if rollback else "stop",
        wants=Wants(
            pool=pool.id,
            size=size,
            before=pool.target,
            had=pool.target,
            autoscaling=autoscaling,
            autoscaler=autoscaler,
            begun=begun,
            verify=verify,
        ),
    )


def _autoscaling(pool: Pool, size: int, autoscaler: Autoscaler) -> Autoscaling | None:
    """Return the autoscaler settings for a pool that is resized to ``size``; None if they do not change."""
    if not pool.autoscaled or autoscaler not in {"pin", "disable"}:
        return None
    if autoscaler == "disable":
        return Autoscaling(on=False, min=pool.min or 0, max=max(pool.max or 0, size))
    pinned = Autoscaling(on=True, min=size, max=size)
    return None if pool.has(pinned) else pinned


def _off_already(pools: Iterable[Pool], autoscaler: Autoscaler) -> list[str]:
    """Return a message for each pool whose autoscaler is off already: ``disable`` changes nothing there."""
    off = [pool.name for pool in pools if not pool.autoscaled]
    return [f"pool {name} has no autoscaler on: there is none to disable" for name in off if autoscaler == "disable"]


class Removal(NamedTuple):
    """The machines to remove, by the name of their Node, and their ``pools``; ``absent`` Nodes are removed already."""

    machines: Mapping[str, Machine]
    pools: Mapping[str, Pool]
    seen: Mapping[str, Seen]
    pods: Sequence[Leaving]
    absent: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()

    def sizes(self) -> dict[str, int]:
        """Return the size of each pool after the removal."""
        # The pool's size was already lowered for a machine that no longer exists.
        going = [machine.pool for machine in self.machines.values() if machine.instance]
        return {name: max(pool.target - going.count(name), 0) for name, pool in self.pools.items()}


def shrink(
    cluster: str, going: Removal, drain: Drain, *, max_unavailable: int, autoscaler: Autoscaler = ""
) -> PoolPlan:
    """Return the plan that removes the machines, ``max_unavailable`` at a time.

    An autoscaler is disabled before the removal, and pinned after it, to the size that remains. With min and max that
    do not include the present size, the cloud would terminate machines at once, and not necessarily these.
    """
    names, seen, sizes = list(going.machines), going.seen, going.sizes()
    moved = {
        name: result for name, pool in going.pools.items() if (result := _autoscaling(pool, sizes[name], autoscaler))
    }
    if len(going.pools) > 1 and moved:
        raise GuardError(
            f"--autoscaler {autoscaler}: the nodes are of the pools {', '.join(sorted(going.pools))}",
            hint="name the nodes of one pool at a time",
        )
    bounded = [StepSpec(step="pool_autoscaling_set", hosts=tuple(names))] if moved else []
    steps = [*checked(names, going.pods), *(bounded if autoscaler == "disable" else [])]
    steps += [StepSpec(step="nodes_cordoned", hosts=tuple(n for n in names if n in seen))] if seen else []
    for at in range(0, len(names), max_unavailable):
        batch = tuple(names[at : at + max_unavailable])
        drained = tuple(name for name in batch if name in seen)
        steps += [StepSpec(step="nodes_drained", hosts=drained)] if drained else []
        steps.append(StepSpec(step="pool_instances_removed", hosts=batch))
    steps += bounded if autoscaler == "pin" else []
    return PoolPlan(
        change=SHRINK,
        cluster=cluster,
        hosts=tuple(Unit(name=name, what="node", id=going.machines[name].instance) for name in names),
        steps=tuple(steps),
        present=going.absent,
        warnings=(*going.warnings, *_off_already(going.pools.values(), autoscaler)),
        untouched=_UNTOUCHED,
        leaves="workers",
        drain=drain,
        seen=dict(seen),
        pods=tuple(going.pods),
        wants=Wants(
            pool=next(iter(moved), ""),
            autoscaling=next(iter(moved.values()), None),
            autoscaler=autoscaler,
            machines=dict(going.machines),
            sizes=sizes,
        ),
    )


def create(cluster: str, like: Pool, spec: PoolSpec, *, there: Pool | None, verify: bool = False) -> PoolPlan:
    """Return the plan that creates a pool like another one; if it is ``there`` already, only wait for its nodes."""
    must_divide(like, spec.size)
    steps = ["pool_created", "pool_nodes_ready"] if there is None else ["pool_nodes_ready"]
    steps += ["pool_nodes_verified"] if verify else []
    return PoolPlan(
        change=CREATE,
        cluster=cluster,
        hosts=(Unit(name=spec.name, what="pool", id=there.id if there else ""),),
        steps=tuple(StepSpec(step=step, hosts=(spec.name,)) for step in steps),
        untouched=_UNTOUCHED,
        on_failure="stop",
        wants=Wants(
            pool=like.id,
            spec=spec,
            size=spec.size,
            before=0,
            there={},
            verify=Verify(which="new") if verify else None,
        ),
    )


def delete(cluster: str, pool: Pool, *, seen: Mapping[str, Seen], pods: Sequence[Leaving], drain: Drain) -> PoolPlan:
    """Return the plan that deletes ``pool``, after all of its Nodes are cordoned and drained."""
    nodes = tuple(seen)
    steps = [*checked(nodes, pods)]
    steps += [StepSpec(step=step, hosts=nodes) for step in ("nodes_cordoned", "nodes_drained") if nodes]
    units = [*(Unit(name=name, what="node") for name in nodes), Unit(name=pool.name, what="pool", id=pool.id)]
    return PoolPlan(
        change=DELETE,
        cluster=cluster,
        hosts=tuple(units),
        # This step includes the Nodes, so that they are uncordoned if the pool is not deleted after all.
        steps=(*steps, StepSpec(step="pool_deleted", hosts=(*nodes, pool.name))),
        untouched="all other pools",
        on_failure="undo-all",
        leaves="workers",
        drain=drain,
        seen=dict(seen),
        pods=tuple(pods),
        wants=Wants(pool=pool.id, size=0, before=pool.target),
    )


def autoscale(cluster: str, pool: Pool, wanted: Autoscaling, *, off: bool = False) -> PoolPlan:
    """Return the plan that sets min and max size and the autoscaler; it is empty if they are set already."""
    as_it_is = pool.has(wanted)
    if not as_it_is and not wanted.min <= pool.target <= wanted.max:
        raise GuardError(
            f"pool {pool.name} has {pool.target} nodes: between {wanted.min} and {wanted.max} some would be ended at "
            "once, or started",
            hint="set the size first: "
            f"scaler scale --pool {pool.name} --to {min(max(pool.target, wanted.min), wanted.max)}",
        )
    return PoolPlan(
        change=AUTOSCALE,
        cluster=cluster,
        hosts=(Unit(name=pool.name, what="pool", id=pool.id),),
        steps=() if as_it_is else (StepSpec(step="pool_autoscaling_set", hosts=(pool.name,)),),
        present=(pool.name,) if as_it_is else (),
        untouched="the size of the pool, and every node",
        on_failure="stop",
        wants=Wants(pool=pool.id, autoscaling=wanted, autoscaler="disable" if off else ""),
    )


def add_masters(cluster: str, there: Sequence[str], machines: Sequence[str], *, allow_even: bool = False) -> PoolPlan:
    """Return the plan that adds ``machines`` as masters, without those that are masters already."""
    new = [name for name in machines if name not in there]
    total = len(there) + len(new)
    if new and total % 2 == 0 and not allow_even:
        raise GuardError(
            f"{total} masters are an even number: they tolerate no more failures than {total - 1}",
            hint="add one more or one less, or use --allow-even",
        )
    return PoolPlan(
        change=MASTERS,
        cluster=cluster,
        hosts=tuple(Unit(name=name, what="machine") for name in new),
        steps=(StepSpec(step="cloud_masters_added", hosts=tuple(new)),) if new else (),
        present=tuple(name for name in machines if name in there),
        untouched="all pools",
        on_failure="stop",
        wants=Wants(masters=total, before=len(there)),
    )
