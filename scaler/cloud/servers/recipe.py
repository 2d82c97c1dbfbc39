"""List the steps that add existing servers to a pool."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud.recipes.common import ADDS_ONLY
from scaler.cloud.steps.add_servers import ADD_SERVERS, VERIFY_SERVERS
from scaler.model.plans.pool_plan import NodesToVerify, PoolPlan, PoolUnit, Wants
from scaler.model.plans.recipe import together

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.pools import Pool
    from scaler.model.servers import ServerRequest


def add_workers(
    cluster: str,
    pool: Pool,
    servers: Sequence[str],
    request: ServerRequest,
    *,
    present: Sequence[str] = (),
    verify: bool,
) -> PoolPlan:
    """Return the plan for ``servers``; those that are ``present`` in the pool get only the smoke tests."""
    joining = [name for name in servers if name not in present and name not in request.refused]
    tested = [*joining, *present] if verify else []
    return PoolPlan(
        change="add-node",
        cluster=cluster,
        hosts=tuple(PoolUnit(name=name, what="machine") for name in tested or joining),
        steps=(*together(joining, ADD_SERVERS), *together(tested, VERIFY_SERVERS)),
        present=tuple(present),
        untouched=ADDS_ONLY,
        on_failure="isolate",
        wants=Wants(
            pool=pool.id,
            names={pool.id: pool.name},
            servers=request,
            verify=NodesToVerify(which="new") if tested else None,
        ),
    )
