"""Decide whether other hosts on standby take the place of those that failed to join, and report that they did."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from scaler.model.summaries import host_list, shown
from scaler.plan.standby import FAILED_JOINS, MAX_FAILED_JOINS
from scaler.steps.power.standby import UNUSABLE

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.engine.run import Outcome
    from scaler.plan.plan import Plan


def failed_joins(outcome: Outcome | None) -> list[str]:
    """Return the hosts of a run whose place another host can take."""
    return list(outcome.measures.get(FAILED_JOINS, ())) if outcome else []


def is_needed(rounds: Sequence[tuple[Plan, Outcome | None]], warn: Callable[[str], None]) -> bool:
    """Return whether a further run is to replace the hosts that failed to join in the last of ``rounds``."""
    first = rounds[0][0]
    tried = {name for plan, _ in rounds for name in plan.hosts_of("adds-node")}
    if not failed_joins(rounds[-1][1]) or not any(first.allows(name, "join") for name in first.named_hosts - tried):
        return False
    in_a_row: list[str] = []
    for plan, outcome in rounds:
        if outcome and set(outcome.succeeded).intersection(plan.hosts_of("adds-node")):
            in_a_row = []
        elif outcome:
            # The cluster has no part in a boot or in preflight.
            in_a_row += [name for name in failed_joins(outcome) if name not in outcome.measures.get(UNUSABLE, ())]
    if len(in_a_row) < MAX_FAILED_JOINS:
        return True
    warn(
        f"no further host is taken from standby: {shown(host_list(in_a_row))} all failed to join, "
        "so the cause may be in the cluster; check it: scaler status"
    )
    return False


def as_replaced(outcome: Outcome, following: Plan) -> Outcome:
    """Return ``outcome`` with notes in place of the failures of the hosts that those of ``following`` replace."""
    failed, later, warnings = dict(outcome.failed), dict(outcome.later), list(outcome.warnings)
    for old, new in zip(failed_joins(outcome), following.joining, strict=False):
        why = failed.pop(old)
        warnings.append(f"{old} is replaced by {new.name}: {why}")
        summary = why.partition("\n")[0]
        note = f"its join failed, so it is now the last choice: {summary}; see scaler runs show {outcome.run}"
        later[old] = f"{later[old]}; {note}" if old in later else note
    return replace(outcome, failed=failed, later=later, warnings=tuple(warnings))


def combine(first: Outcome, second: Outcome) -> Outcome:
    """Return the outcomes of two runs as one."""
    steps = first.seconds | second.seconds
    return replace(
        second,
        succeeded=(*first.succeeded, *second.succeeded),
        failed=first.failed | second.failed,
        left=first.left | second.left,
        later=first.later | second.later,
        warnings=(*first.warnings, *second.warnings),
        seconds={step: first.seconds.get(step, 0) + second.seconds.get(step, 0) for step in steps},
        measures={**second.measures, FAILED_JOINS: failed_joins(first) + failed_joins(second)},
    )
