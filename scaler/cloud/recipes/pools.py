"""Create and delete a pool, and set its limits."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud import pool_rules
from scaler.cloud.recipes.common import ADDS_ONLY, names_by_id
from scaler.cloud.steps.pools import CREATE_POOL, DELETE_POOL, SET_AUTOSCALING
from scaler.cloud.steps.verify_nodes import VERIFY_NODES
from scaler.cloud.steps.wait_for_nodes import WAIT_FOR_NODES
from scaler.drain import recipe as drain_recipe
from scaler.drain.recipe import pod_start_steps
from scaler.drain.steps.cordon import CORDON_NODES
from scaler.errors import GuardError
from scaler.model.plans.pool_plan import NodesToVerify, PoolPlan, PoolUnit, Wants
from scaler.model.plans.recipe import only_if, together

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.model.drain import Drain
    from scaler.model.plans.plan import RecordedIdentity, StepSpec
    from scaler.model.plans.pods import Leaving
    from scaler.model.pools import Autoscaling, Pool, PoolSpec


def create(cluster: str, like: Pool, spec: PoolSpec, *, existing: Pool | None, verify: bool = False) -> PoolPlan:
    """Return the plan that creates a pool like another one; for an ``existing`` pool, only wait for its nodes."""
    pool_rules.must_divide_evenly(like, spec.size)
    # A pool that accepts no size starts with its size as its min, and gets the real min when its nodes are Ready.
    limits = spec.bounds_like(like)
    lowers_min = not like.accepts_size and limits.on and limits.min < spec.size
    return PoolPlan(
        change="pool-create",
        cluster=cluster,
        hosts=(PoolUnit(name=spec.name, what="pool", id=existing.id if existing else ""),),
        steps=(
            *together([spec.name], *only_if(existing is None, CREATE_POOL)),
            *together([spec.name], WAIT_FOR_NODES),
            *together([spec.name], *only_if(verify, VERIFY_NODES)),
            *together([spec.name], *only_if(lowers_min, SET_AUTOSCALING)),
        ),
        untouched=ADDS_ONLY,
        on_failure="stop",
        wants=Wants(
            pool=like.id,
            names=names_by_id([like]),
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
            *together(nodes, CORDON_NODES),
            *drain_recipe.take_out(nodes, stops=True),
            # This step includes the Nodes, so that they are uncordoned if the pool is not deleted after all.
            *together([*nodes, pool.name], DELETE_POOL),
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
        steps=together([pool.name], *only_if(not unchanged, SET_AUTOSCALING)),
        present=(pool.name,) if unchanged else (),
        untouched="the size of the pool, and all nodes",
        on_failure="stop",
        wants=Wants(pool=pool.id, autoscaling=wanted, autoscaler="disable" if off else ""),
    )


def await_deletion(plan: PoolPlan) -> tuple[StepSpec, ...]:
    """Return the step that resumes ``plan`` while the cloud deletes its pool."""
    return together([plan.hosts[-1].name], DELETE_POOL)
