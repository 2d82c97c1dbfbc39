"""Change the order of old nodes if the cloud has put the new ones into other zones than their pods need.

A run never departs from its plan. It stops before the drain, and the next run has the rest in the new order.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from scaler.cloud.recipes import extra_steps
from scaler.errors import StepError
from scaler.model.plans.pool_plan import PoolPlan
from scaler.model.plans.step import Tag
lazy from scaler.model.plans.plan import StepSpec

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from scaler.engine.events import Observer
    from scaler.engine.run import Outcome
    from scaler.model.plans.plan import AnyPlan


class OtherZoneError(StepError):
    """Nodes cannot be drained yet; ``swaps`` has for each a later node that can."""

    def __init__(self, swaps: Mapping[str, str]) -> None:
        order = f"{', '.join(swaps.values())} before {', '.join(swaps)}"
        super().__init__(f"the new nodes are in other zones: the next run drains {order}")
        self.swaps = swaps


def later_nodes(plan: PoolPlan, name: str) -> list[str]:
    """Return the nodes of the rounds after that of the node ``name``."""
    later_steps = plan.steps[_position(plan, name) + 1 :]
    names: list[str] = []
    for spec in later_steps:
        if spec.matches(Tag.CHECKS_CAPACITY):
            names += spec.hosts
    return names


def run_in_any_order(
    plan: AnyPlan, observers: Iterable[Observer], run: Callable[[AnyPlan, Sequence[Observer]], Outcome]
) -> Outcome:
    """Run ``plan``, and its rest after each OtherZoneError; return the outcome of all these runs."""
    observers = list(observers)
    outcome = run(plan, observers)
    # Each further run drains at least one node, which bounds their number.
    for _ in plan.hosts:
        cause = next(iter(outcome.causes.values()), None)
        if outcome.is_stop_requested or not (isinstance(cause, OtherZoneError) and isinstance(plan, PoolPlan)):
            break
        plan = _rest(plan, cause.swaps, outcome.run)
        outcome = _combine(outcome, run(plan, observers))
    return outcome


def _combine(earlier: Outcome, last: Outcome) -> Outcome:
    """Return the outcome of the ``last`` run, with the times and findings of the ``earlier`` one."""
    seconds = dict(earlier.seconds)
    for step, duration in last.seconds.items():
        seconds[step] = seconds.get(step, 0) + duration
    return replace(last, seconds=seconds, findings=(*earlier.findings, *last.findings))


def _position(plan: PoolPlan, name: str) -> int:
    """Return the index of the step that checks the capacity for the node ``name``."""
    return next(at for at, spec in enumerate(plan.steps) if spec.matches(Tag.CHECKS_CAPACITY) and name in spec.hosts)


def _rest(plan: PoolPlan, swaps: Mapping[str, str], run: str) -> PoolPlan:
    """Return the plan from the round at which ``run`` has stopped, with the nodes of ``swaps`` exchanged."""
    position = _position(plan, next(iter(swaps)))
    exchanged = {**swaps, **{later: first for first, later in swaps.items()}}
    nodes = plan.steps[position].hosts
    pools = [host.name for host in plan.hosts if host.what == "pool"]
    unfinished = {*pools, *nodes, *later_nodes(plan, nodes[0])}
    remaining = (*extra_steps.restart_round(plan.steps[:position], nodes, pools), *plan.steps[position:])
    steps = [_with_exchanged_hosts(spec, exchanged) for spec in remaining]
    if growth := plan.wants.growth:
        sizes = {exchanged.get(name, name): size for name, size in growth.sizes.items() if name in unfinished}
        plan = plan.wanting(growth=growth.model_copy(update={"sizes": sizes}))
    hosts = tuple(host for host in plan.hosts if host.name in unfinished)
    return plan.model_copy(update={"hosts": hosts, "steps": tuple(steps), "resumes": "" if plan.rolls_back else run})


def _with_exchanged_hosts(spec: StepSpec, exchanged: Mapping[str, str]) -> StepSpec:
    return spec.model_copy(update={"hosts": tuple(exchanged.get(name, name) for name in spec.hosts)})
