"""Add masters to a cluster whose masters are the customer's own machines."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud.steps.add_masters import ADD_MASTERS
from scaler.errors import GuardError
from scaler.model.plans.pool_plan import PoolPlan, PoolUnit, Wants
from scaler.model.plans.recipe import together

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.plans.plan import StepSpec


# The limits of TKE, the only cloud that adds masters.
MIN_MASTERS, MAX_MASTERS = 3, 7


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
        steps=together(new, ADD_MASTERS),
        present=tuple(name for name in machines if name in existing),
        untouched="all pools",
        on_failure="stop",
        wants=Wants(masters=total, before=len(existing)),
    )


def await_masters(plan: PoolPlan) -> tuple[StepSpec, ...]:
    """Return the step that resumes ``plan``: it skips machines that are masters already, and waits for all of them."""
    return together((host.name for host in plan.hosts), ADD_MASTERS)
