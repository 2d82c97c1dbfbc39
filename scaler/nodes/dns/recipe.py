"""Add the step that spreads the DNS pods of the nodes ``evicts_on``; without any, the step only checks."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.plans.plan import StepSpec
from scaler.model.plans.step import StepFilter, Tag
from scaler.nodes.dns.steps import CHECK_DNS, SPREAD_DNS
from scaler.nodes.join.steps.uncordon import UNCORDON_NODES

if TYPE_CHECKING:
    from collections.abc import Collection

    from scaler.model.plans.plan import Plan


def after_join(plan: Plan, *, evicts_on: Collection[str]) -> Plan:
    """Return ``plan`` with the DNS step right after its nodes have joined, or else before its last step.

    The step comes as early as possible: once the API servers restart, the controllers may pause for half a minute.
    """
    positions = _positions_after(plan, Tag.SMOKE_TESTS, UNCORDON_NODES)
    position = max(positions, default=len(plan.steps) - 1)
    return _insert(plan, position, evicts_on)


def after_drains(plan: Plan, *, evicts_on: Collection[str]) -> Plan:
    """Add the step where the last drained node is back."""
    position = max(_positions_after(plan, Tag.AWAITS_EVICTED_PODS))
    return _insert(plan, position, evicts_on)


def after_upgrade(plan: Plan, *, evicts_on: Collection[str]) -> Plan:
    """Add the step after the one that replaces the pods of CoreDNS."""
    position = max(_positions_after(plan, Tag.RESTARTS_DNS))
    return _insert(plan, position, evicts_on)


def _positions_after(plan: Plan, *wanted: StepFilter) -> list[int]:
    """Return the position right after each step that matches one of ``wanted``."""
    return [index + 1 for index, spec in enumerate(plan.steps) if spec.matches(*wanted)]


def _insert(plan: Plan, position: int, evicts_on: Collection[str]) -> Plan:
    """Return ``plan`` with a step at ``position`` that evicts DNS pods from the nodes ``evicts_on``, or only checks."""
    step = SPREAD_DNS if evicts_on else CHECK_DNS
    previous = plan.steps[position - 1]
    steps = list(plan.steps)
    steps.insert(position, StepSpec(step=step.name, hosts=previous.hosts))
    return plan.model_copy(update={"steps": tuple(steps), "dns_nodes": tuple(sorted(evicts_on))})
