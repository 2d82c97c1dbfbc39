"""Add the step that spreads the DNS pods of the nodes ``evicts_on``; without any, the step only checks."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.plan.plan import StepSpec

if TYPE_CHECKING:
    from collections.abc import Collection

    from scaler.plan.plan import Plan


def after_join(plan: Plan, *, evicts_on: Collection[str]) -> Plan:
    """Add the step as early as possible: once the API servers restart, the controllers may pause for half a minute."""
    joined = [at for at, spec in enumerate(plan.steps, 1) if spec.has("smoke-tests", "uncordons-new-node")]
    return _insert(plan, max(joined, default=len(plan.steps) - 1), evicts_on)


def after_drains(plan: Plan, *, evicts_on: Collection[str]) -> Plan:
    """Add the step where the last drained node is back."""
    return _insert(plan, max(at for at, spec in enumerate(plan.steps, 1) if spec.has("awaits-evicted-pods")), evicts_on)


def after_upgrade(plan: Plan, *, evicts_on: Collection[str]) -> Plan:
    """Add the step after the upgrade of CoreDNS, which is the last step that writes a version."""
    return _insert(plan, max(at for at, spec in enumerate(plan.steps, 1) if spec.has("writes-versions")), evicts_on)


def _insert(plan: Plan, at: int, evicts_on: Collection[str]) -> Plan:
    spec = StepSpec(step="dns_spread" if evicts_on else "dns_checked", hosts=plan.steps[at - 1].hosts)
    steps = (*plan.steps[:at], spec, *plan.steps[at:])
    return plan.model_copy(update={"steps": steps, "dns_nodes": tuple(sorted(evicts_on))})
