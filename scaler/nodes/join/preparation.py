"""Add the steps that prepare new hosts to the plan of any change that adds hosts."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.plans.plan import StepSpec
from scaler.nodes.fence import UPDATE_FENCE
from scaler.nodes.hooks.steps import BEFORE_ADD
from scaler.nodes.join.steps.prepare_hosts import PREPARE_HOSTS, planned_preparations
from scaler.nodes.power.standby import POWER_ON_HOSTS, RUN_PREFLIGHT
from scaler.nodes.rejoin.aside import MOVE_ASIDE

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from scaler.model.aside import Aside
    from scaler.model.plans.plan import Plan
    from scaler.model.preparation import Preparation

# A hook may refuse the host before it is changed, and a host that is off must boot first.
_EARLIER = {BEFORE_ADD, POWER_ON_HOSTS, RUN_PREFLIGHT}
STEPS = (MOVE_ASIDE, PREPARE_HOSTS, UPDATE_FENCE)


def add_step(plan: Plan, needed: Mapping[str, Preparation], to_boot: Collection[str] = ()) -> Plan:
    """Return ``plan`` with the ``needed`` preparations; the hosts in ``to_boot`` are inspected after their boot."""
    names = tuple(host.name for host in plan.hosts if host.name in needed or host.name in to_boot)
    if not names or plan.empty:
        return plan
    preparations = {name: needed[name] for name in names if name in needed}
    spec = StepSpec(step=PREPARE_HOSTS.name, hosts=names, preparations=preparations)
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
    return _with_first(plan, StepSpec(step=UPDATE_FENCE.name, hosts=names))


def add_aside_step(plan: Plan, asides: Mapping[str, Aside]) -> Plan:
    """Return ``plan`` with a first step that moves the earlier installations of its new hosts aside."""
    planned = {host.name: asides[host.name] for host in plan.joining if host.name in asides}
    if not planned or plan.empty:
        return plan
    return _with_first(plan, StepSpec(step=MOVE_ASIDE.name, hosts=tuple(planned), asides=planned))


def _with_first(plan: Plan, new_step: StepSpec) -> Plan:
    """Return ``plan`` with ``new_step`` as early as possible: only hooks, the boot and its preflight come before."""
    steps = list(plan.steps)
    position = next(index for index, spec in enumerate(steps) if not spec.matches(*_EARLIER))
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
    other_steps = tuple(spec for spec in plan.steps if not spec.matches(PREPARE_HOSTS))
    without_step = plan.model_copy(update={"steps": other_steps})
    # Hosts that must boot first have no preparation yet, but stay in the step.
    return add_step(without_step, merged, to_boot=already_planned)
