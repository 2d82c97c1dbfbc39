"""Decide whether other hosts on standby take the place of those that failed to join, and report that they did."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from scaler.model.findings import Finding
from scaler.model.plans.step import Tag
from scaler.model.summaries import host_list, shown
from scaler.nodes.power.standby import UNUSABLE
from scaler.workers.scale.standby import FAILED_JOINS, MAX_FAILED_JOINS

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.engine.run import Outcome
    from scaler.model.plans.plan import Plan

    Round = tuple[Plan, Outcome | None]


def failed_joins(outcome: Outcome | None) -> list[str]:
    """Return the hosts of a run whose place another host can take."""
    return list(outcome.measures.get(FAILED_JOINS, ())) if outcome else []


def is_needed(rounds: Sequence[Round], warn: Callable[[Finding], None]) -> bool:
    """Return whether a further run is to replace the hosts that failed to join in the last of ``rounds``."""
    _, last_outcome = rounds[-1]
    plans = [plan for plan, _ in rounds]
    if not failed_joins(last_outcome) or not _has_untried_spare(plans):
        return False
    in_a_row = _failures_in_a_row(rounds)
    if len(in_a_row) < MAX_FAILED_JOINS:
        return True
    message = f"no further host is taken from standby: {shown(host_list(in_a_row))} all failed to join"
    warn(Finding.action("joins-keep-failing", message, fix="the cause may be in the cluster; check it: scaler status"))
    return False


def _has_untried_spare(plans: Sequence[Plan]) -> bool:
    """Return whether the first plan, which the operator confirmed, lets a host join that no plan has tried."""
    confirmed = plans[0]
    untried = set(confirmed.named_hosts)
    for plan in plans:
        untried.difference_update(plan.hosts_of(Tag.ADDS_NODE))
    return any(confirmed.allows(name, "join") for name in untried)


def _failures_in_a_row(rounds: Sequence[Round]) -> list[str]:
    """Return the hosts that failed since the last successful join, for a reason that may lie in the cluster."""
    failures: list[str] = []
    for plan, outcome in rounds:
        if outcome is None:
            continue
        joined = set(outcome.succeeded).intersection(plan.hosts_of(Tag.ADDS_NODE))
        if joined:
            failures = []
        else:
            # These hosts failed to boot or failed preflight, in which the cluster has no part.
            unusable = outcome.measures.get(UNUSABLE, ())
            failures += [name for name in failed_joins(outcome) if name not in unusable]
    return failures


def as_replaced(outcome: Outcome, following: Plan) -> Outcome:
    """Return ``outcome`` with a finding instead of the failure of each host that ``following`` replaces."""
    failed = dict(outcome.failed)
    findings = list(outcome.findings)
    for old, new in zip(failed_joins(outcome), following.joining, strict=False):
        why = failed.pop(old)
        summary = why.partition("\n")[0]
        last_choice = f"its join failed, so it is now the last choice: {summary}"
        findings += [
            Finding.note("host-replaced", f"{old} is replaced by {new.name}: {why}"),
            Finding.action("join-failed", last_choice, fix=f"see scaler runs show {outcome.run}", subject=old),
        ]
    return replace(outcome, failed=failed, findings=tuple(findings))


def combine(first: Outcome, second: Outcome) -> Outcome:
    """Return the outcomes of two runs as one."""
    steps = first.seconds | second.seconds
    seconds = {step: first.seconds.get(step, 0) + second.seconds.get(step, 0) for step in steps}
    return replace(
        second,
        succeeded=(*first.succeeded, *second.succeeded),
        failed=first.failed | second.failed,
        left=first.left | second.left,
        findings=(*first.findings, *second.findings),
        postponed=first.postponed | second.postponed,
        seconds=seconds,
        measures={**second.measures, FAILED_JOINS: failed_joins(first) + failed_joins(second)},
    )
