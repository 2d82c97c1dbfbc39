"""Format the outcome of a change of the number of workers, as data and as text."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.cli.output import outcome as ending
from scaler.cli.output.console import out
from scaler.errors import PartialError, ScalerError

if TYPE_CHECKING:
    from scaler.engine.run import Outcome
    from scaler.plan.plan import Plan
    from scaler.plan.standby import Sizing


def data(plan: Plan, outcome: Outcome | None) -> dict[str, Any]:
    """Return the outcome for programs: that of add-node or remove-node, and the requested number."""
    sizing = plan.sizing
    return {
        **ending.data(plan, outcome, {}),
        "pool": sizing.pool if sizing else None,
        "size": sizing.wanted if sizing else None,
        "before": sizing.before if sizing else None,
        **choice(sizing),
    }


def choice(sizing: Sizing | None) -> dict[str, Any]:
    """Return which nodes were chosen to leave or passed over, and by how many the plan is short."""
    return {
        "short": sizing.short if sizing else 0,
        "passed_over": sizing.passed_over if sizing else {},
        "chosen": sizing.chosen if sizing else {},
    }


def error(plan: Plan, outcome: Outcome | None) -> ScalerError | None:
    """Return the error that a run ends with; PartialError if fewer workers were planned than requested."""
    return with_shortfall(ending.error(outcome, {}), plan.sizing, outcome)


def with_shortfall(result: ScalerError | None, sizing: Sizing | None, outcome: Outcome | None) -> ScalerError | None:
    """Return ``result``, the error of the run, or PartialError if the run could not reach the requested size."""
    if sizing is None or not sizing.short or outcome is None or not outcome.made:
        return result
    if sizing.wanted < sizing.before:
        size = f"{sizing.display_name} has {sizing.before - len(outcome.made)} workers, {sizing.wanted} were requested"
        return PartialError(
            "\n".join([size, *sizing.staying, *([result.message] if result else [])]),
            hint="run the same command again once the nodes that stay can be drained",
        )
    lines = [f"{sizing.display_name} has {sizing.before + len(outcome.made)} of the {sizing.wanted} requested workers"]
    lines += [f"{name}: passed over: {why}" for name, why in sizing.passed_over.items()]
    lines += [result.message] if result else []
    return PartialError("\n".join(lines), hint="put more hosts on standby, then run the same command again")


def show(plan: Plan, outcome: Outcome | None) -> None:
    """Print what was done."""
    if plan.empty and plan.sizing:
        out().print(f"{plan.sizing.display_name} has {plan.sizing.before} workers already: nothing to do")
    ending.show(outcome)
