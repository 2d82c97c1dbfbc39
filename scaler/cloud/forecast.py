"""Predict what a scheduled ``scale`` does to a pool that earlier jobs have resized; pods are not considered."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, NamedTuple

from scaler.cloud import cluster_autoscaler, pool_rules, sizes, zones
from scaler.cloud.machines import alive
from scaler.cloud.recipes import removal as removal_recipe
from scaler.cloud.recipes import resize
from scaler.model.plans.pool_plan import NodeMachine
from scaler.model.pools import Instance

if TYPE_CHECKING:
    from scaler.cloud.scale import ScaleOptions
    from scaler.cloud.session import CloudSession
    from scaler.model.plans.pool_plan import PoolPlan
    from scaler.model.pools import Autoscaling, Pool
    from scaler.model.sizes import SizeRange


# The other clouds forget the limits of a pool whose autoscaler is disabled.
_KEEPS_LIMITS = {"tke"}


class FuturePool(NamedTuple):
    """A pool that the cloud has finished changing, and the zone of each of its machines."""

    pool: Pool
    zones: tuple[str, ...]

    @property
    def machines(self) -> list[Instance]:
        """Its machines, whose IDs are not known yet."""
        return [Instance(id=f"NODE{number}", state="running", zone=zone) for number, zone in enumerate(self.zones, 1)]

    def with_size(self, size: int) -> FuturePool:
        """Return the pool with ``size`` machines: they join the emptiest zone, and leave the fullest."""
        counts = Counter(dict.fromkeys(self.pool.zones or [""], 0))
        counts.update(self.zones)
        for _ in range(size - len(self.zones)):
            counts[min(counts, key=counts.__getitem__)] += 1
        for _ in range(len(self.zones) - size):
            counts[max(counts, key=counts.__getitem__)] -= 1
        return FuturePool(self.pool.model_copy(update={"target": size, "actual": size}), tuple(counts.elements()))


def read(session: CloudSession, pool: Pool) -> FuturePool:
    """Return ``pool`` as it will be when its present change has ended."""
    machines = alive(session.cloud.instances(pool)) if pool.per_zone else []
    if pool.state == "changing":
        pool = pool.model_copy(update={"state": "ready"})
    return FuturePool(pool, tuple(machine.zone for machine in machines)).with_size(pool.target)


def scale(session: CloudSession, before: FuturePool, wanted: str | SizeRange, options: ScaleOptions) -> FuturePool:
    """Return the pool after ``scale``, or raise the error with which its plan would be refused."""
    pool = before.pool
    machines = before.machines
    cluster_autoscaler.must_be_switchable(session, pool, options.autoscaler)
    limits = sizes.new_limits(pool, options.limits)
    if limits:
        options = options._replace(autoscaler="keep")
    size = sizes.new_size(pool, wanted, limits, machines)
    is_exact_size = isinstance(wanted, str)
    if size >= pool.target or is_exact_size:
        pool_rules.must_allow_size(pool, size, options.autoscaler, limits=limits)
    if size > pool.target:
        zones.must_keep(pool, size, machines)
    if size < pool.target:
        plan = _plan_shrink(session, before, size, options, limits)
    else:
        settled = size == pool.target
        plan = resize.grow(session.name, pool, size, autoscaler=options.autoscaler, limits=limits, settled=settled)
    # Only its refusal matters here: nobody reads this plan.
    cluster_autoscaler.with_warning(session, [pool], plan)
    if plan.wants.autoscaling:
        pool = _with_limits(session, pool, plan.wants.autoscaling)
    return FuturePool(pool, before.zones).with_size(size)


def _plan_shrink(
    session: CloudSession, before: FuturePool, size: int, options: ScaleOptions, limits: Autoscaling | None
) -> PoolPlan:
    pool = before.pool
    pool_rules.must_allow_removal(pool, size, options.autoscaler, limits)
    leaving = {machine.id.lower(): NodeMachine.from_instance(pool, machine) for machine in before.machines[size:]}
    removal = removal_recipe.MachineRemoval(leaving, {pool.id: pool}, identities={}, pods=())
    return removal_recipe.shrink(
        session.name, removal, options.drain, max_unavailable=1, autoscaler=options.autoscaler, limits=limits
    )


def _with_limits(session: CloudSession, pool: Pool, limits: Autoscaling) -> Pool:
    fields: dict[str, object] = {"autoscaled": limits.on, "min": limits.min, "max": limits.max}
    if pool.autoscaled and not limits.on:
        fields["accepts_size"] = True
        if session.cluster.settings.kind not in _KEEPS_LIMITS:
            fields |= {"min": None, "max": None}
    return pool.model_copy(update=fields)
