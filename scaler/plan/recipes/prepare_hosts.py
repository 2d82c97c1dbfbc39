"""Add the step that prepares new hosts to the plan of any change that adds hosts."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.plan.plan import StepSpec

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from scaler.model.preparation import Preparation
    from scaler.plan.plan import AnyPlan, Plan

STEP = "hosts_prepared"
# A hook may refuse the host before it is changed, and a host that is off must boot first.
_EARLIER = {"hooks_before_add", "hosts_powered_on", "preflight_passed"}


def add_step(plan: Plan, needed: Mapping[str, Preparation], to_boot: Collection[str] = ()) -> Plan:
    """Return ``plan`` with the ``needed`` preparations; the hosts in ``to_boot`` are inspected after their boot."""
    names = tuple(host.name for host in plan.hosts if host.name in needed or host.name in to_boot)
    if not names or plan.empty:
        return plan
    spec = StepSpec(step=STEP, hosts=names, preparations={name: needed[name] for name in names if name in needed})
    return _with_first(plan, spec)


def add_fence_step(plan: Plan, fenced: Collection[str]) -> Plan:
    """Return ``plan`` with the update of the fence, if a host joins the control plane or at a ``fenced`` address."""
    serves = bool(fenced) and plan.adds_to in {"masters", "etcd"} and not plan.creates_cluster
    names = tuple(host.name for host in plan.joining if serves or host.address in fenced)
    return _with_first(plan, StepSpec(step="fence_updated", hosts=names)) if names and not plan.empty else plan


def _with_first(plan: Plan, spec: StepSpec) -> Plan:
    at = next(number for number, each in enumerate(plan.steps) if each.step not in _EARLIER)
    return plan.model_copy(update={"steps": (*plan.steps[:at], spec, *plan.steps[at:])})


def extend_step(plan: Plan, needed: Mapping[str, Preparation]) -> Plan:
    """Return ``plan`` with the ``needed`` preparations beside those that it has."""
    before = planned(plan)
    merged = {name: each for name, each in before.items() if each}
    merged |= {name: merged[name] | each if name in merged else each for name, each in needed.items()}
    return add_step(plan.model_copy(update={"steps": tuple(s for s in plan.steps if s.step != STEP)}), merged, before)


def planned(plan: AnyPlan) -> dict[str, Preparation | None]:
    """Return the preparation of each host that ``plan`` prepares; None for a host that must boot first."""
    return {name: spec.preparations.get(name) for spec in plan.steps if spec.step == STEP for name in spec.hosts}
