"""Add the steps that prepare new hosts to the plan of any change that adds hosts."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.plan.plan import StepSpec

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from scaler.model.aside import Aside
    from scaler.model.preparation import Preparation
    from scaler.plan.plan import AnyPlan, Plan

_PREPARATION_STEP = "hosts_prepared"
# A hook may refuse the host before it is changed, and a host that is off must boot first.
_EARLIER = {"hooks_before_add", "hosts_powered_on", "preflight_passed"}


def add_step(plan: Plan, needed: Mapping[str, Preparation], to_boot: Collection[str] = ()) -> Plan:
    """Return ``plan`` with the ``needed`` preparations; the hosts in ``to_boot`` are inspected after their boot."""
    names = tuple(host.name for host in plan.hosts if host.name in needed or host.name in to_boot)
    if not names or plan.empty:
        return plan
    preparations = {name: needed[name] for name in names if name in needed}
    spec = StepSpec(step=_PREPARATION_STEP, hosts=names, preparations=preparations)
    return _with_first(plan, spec)


def add_fence_step(plan: Plan, fenced: Collection[str]) -> Plan:
    """Return ``plan`` with a first step that updates the fence, if a joining host needs that update.

    The fence is the set of rules by which the control plane blocks the ``fenced`` addresses. A host that joins the
    control plane must get these rules, and a host that joins at a fenced address must be unblocked.
    """
    if not fenced or plan.empty:
        return plan
    joins_control_plane = plan.adds_to in {"masters", "etcd"} and not plan.creates_cluster
    names = tuple(host.name for host in plan.joining if joins_control_plane or host.address in fenced)
    if not names:
        return plan
    return _with_first(plan, StepSpec(step="fence_updated", hosts=names))


def add_aside_step(plan: Plan, asides: Mapping[str, Aside]) -> Plan:
    """Return ``plan`` with a first step that moves the earlier installations of its new hosts aside."""
    planned = {host.name: asides[host.name] for host in plan.joining if host.name in asides}
    if not planned or plan.empty:
        return plan
    return _with_first(plan, StepSpec(step="installations_moved_aside", hosts=tuple(planned), asides=planned))


def planned_asides(plan: AnyPlan) -> dict[str, Aside]:
    """Return what ``plan`` moves aside, by host; it has no actions yet for a host that must boot first."""
    asides: dict[str, Aside] = {}
    for spec in plan.steps:
        asides |= spec.asides
    return asides


def _with_first(plan: Plan, new_step: StepSpec) -> Plan:
    """Return ``plan`` with ``new_step`` as early as possible: only hooks, the boot and its preflight come before."""
    steps = list(plan.steps)
    position = next(index for index, spec in enumerate(steps) if spec.step not in _EARLIER)
    steps.insert(position, new_step)
    return plan.model_copy(update={"steps": tuple(steps)})


def extend_step(plan: Plan, needed: Mapping[str, Preparation]) -> Plan:
    """Return ``plan`` with the ``needed`` preparations beside those that it has."""
    already_planned = planned_preparations(plan)
    merged = {name: preparation for name, preparation in already_planned.items() if preparation}
    for name, preparation in needed.items():
        if name in merged:
            merged[name] |= preparation
        else:
            merged[name] = preparation
    other_steps = tuple(spec for spec in plan.steps if spec.step != _PREPARATION_STEP)
    without_step = plan.model_copy(update={"steps": other_steps})
    # Hosts that must boot first have no preparation yet, but stay in the step.
    return add_step(without_step, merged, to_boot=already_planned)


def planned_preparations(plan: AnyPlan) -> dict[str, Preparation | None]:
    """Return the preparation of each host that ``plan`` prepares; None for a host that must boot first."""
    preparations = {}
    for spec in plan.steps:
        if spec.step == _PREPARATION_STEP:
            for name in spec.hosts:
                # A host that is powered off cannot be inspected during planning, so it has no entry.
                preparations[name] = spec.preparations.get(name)
    return preparations
