"""Format the outcome of a run, also of one that sets the number of workers, as data and as text."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from rich.box import SIMPLE
from rich.table import Table as RichTable

from scaler.cli.output.console import out
from scaler.engine.change_view import view_of
from scaler.engine.history import abandon_hint
from scaler.errors import PartialError, ScalerError, StepError
from scaler.model.membership import MembershipTable
from scaler.model.summaries import as_lines, by_host, host_list, shown, without_name

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping

    from scaler.engine.run import Outcome
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.sizing import Sizing


def data(plan: Plan, outcome: Outcome | None, refused: dict[str, str]) -> dict[str, Any]:
    """Return the JSON result of a change; ``outcome`` is None if no run was needed or requested.

    ``refused`` has the reason for each host that was left out before the run.
    """
    succeeded = outcome.succeeded if outcome else ()
    failed = outcome.failed if outcome else {}
    partly_changed = outcome.left if outcome else {}
    seconds = outcome.seconds if outcome else {}
    removed = [name for name in succeeded if plan.is_leaving(name)]
    not_removed = [name for name in succeeded if name not in removed]
    result = {
        "plan": plan.to_json(),
        "run": outcome.run if outcome else None,
        "added": not_removed if plan.adds_to else [],
        "removed": removed,
        # The requested hosts that were in the wanted state already; steps on such a host are a repair.
        "present": list(plan.present),
        "failed": {**refused, **failed},
        "left": partly_changed,
        "seconds": {step: round(duration, 3) for step, duration in seconds.items()},
        # The values that the steps have recorded, such as the path of an etcd snapshot.
        "measures": outcome.measures if outcome else {},
        # The report fills these two from the command's findings.
        "later": {},
        "warnings": [],
        "changed": bool(succeeded),
        "repaired": [name for name in succeeded if name in plan.present],
    }
    new_host_state = plan.result
    if new_host_state:
        # Some commands also list the hosts under their new state, such as "rebooted".
        result[new_host_state] = list(succeeded)
    command_specific_data = view_of(plan).result_data(outcome)
    return result | command_specific_data


def error(outcome: Outcome | None, refused: dict[str, str]) -> ScalerError | None:
    """Return the error that a command ends with; None if no host failed in the run or was ``refused`` before it."""
    failed = {**refused, **outcome.failed} if outcome else refused
    if not failed:
        return None
    succeeded = len(outcome.succeeded) if outcome else 0
    with_unstarted_steps = len(outcome.waiting) if outcome else 0
    total = succeeded + len(failed) + with_unstarted_steps
    summary = f"{succeeded} of {total} hosts succeeded\n"
    reasons = _failure_reasons(failed, outcome)
    # ``by_host`` merges similar reasons, and then ends with a hint on where to find the details.
    # Suggest "runs show" only if it has every failure: the journal of a run lacks the refused hosts.
    if outcome and not refused:
        details_hint = f"for each host: scaler runs show {outcome.run}"
        reason_lines = by_host(reasons, details_hint)
    else:
        reason_lines = by_host(reasons)
    hint = "fix the cause, then run the same command again: it finishes what is missing"
    if outcome and outcome.left:
        # The run has left some hosts partly changed.
        hint += f"; {abandon_hint(outcome.run)}"
    error_class = PartialError if succeeded else StepError
    return error_class(summary + reason_lines, hint=hint)


def _failure_reasons(failed: Mapping[str, str], outcome: Outcome | None) -> Iterator[tuple[str, str]]:
    """Yield the name and a message for each host that failed, was not rolled back, or was skipped."""
    for name, reason in failed.items():
        yield name, f"{name}: {without_name(name, reason)}"
    if outcome:
        for name, reason in outcome.left.items():
            yield name, f"{name}: left as it is: {without_name(name, reason)}"
        for name in outcome.waiting:
            yield name, f"{name}: skipped: the run stopped earlier"


def show(outcome: Outcome | None, *, verbose: bool = False, lost: Collection[str] = ()) -> None:
    """Print the hosts that succeeded, and what the steps have measured.

    ``lost`` are the permanently lost hosts in a restore of etcd; they are not listed as done.
    """
    if outcome is None:
        return
    succeeded = [name for name in outcome.succeeded if name not in lost]
    if succeeded:
        hosts = shown(host_list(succeeded), verbose=verbose)
        seconds = sum(outcome.seconds.values())
        out().print(f"done: {hosts} ({seconds:.1f} s, run {outcome.run})")
    _show_measures(outcome.measures)


def _show_measures(measures: Mapping[str, Any]) -> None:
    """Print the values that the steps of a run have recorded for the operator."""
    if seconds := measures.get("api_away_seconds"):
        out().print(f"the API was away for {seconds:.1f} s, while etcd got TLS")
    seconds = measures.get("two_voters_seconds")
    if seconds is not None:
        out().print(f"etcd had two voting members, and tolerated no failure, for {seconds:.1f} s")
    # The key "sets" holds the table of control-plane membership.
    if "sets" in measures:
        membership = MembershipTable.model_validate(measures["sets"])
        _show_membership(membership)


def _show_membership(table: MembershipTable) -> None:
    """Print a row for each source that lists control-plane members, such as etcd, with a tick for each listed host."""
    grid = RichTable("membership", *table.hosts, box=SIMPLE, pad_edge=False)
    for row in table.rows:
        marks = ["✓" if host in row.hosts else "" for host in table.hosts]
        grid.add_row(row.title, *marks)
    grid.add_row("etcd learners", str(table.learners))
    out().print(grid)


def sizing_data(plan: Plan, outcome: Outcome | None) -> dict[str, Any]:
    """Return the outcome for programs: that of add-node or remove-node, and the requested number."""
    sizing = plan.sizing
    return {
        **data(plan, outcome, {}),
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


def sizing_error(plan: Plan, outcome: Outcome | None) -> ScalerError | None:
    """Return the error that a run ends with; PartialError if fewer workers were planned than requested."""
    return with_shortfall(error(outcome, {}), plan.sizing, outcome)


def with_shortfall(failure: ScalerError | None, sizing: Sizing | None, outcome: Outcome | None) -> ScalerError | None:
    """Return ``failure``, the error of the run, or PartialError if the run could not reach the requested size."""
    if sizing is None or not sizing.short or outcome is None or not outcome.succeeded:
        return failure
    if sizing.wanted < sizing.before:
        size = sizing.before - len(sizing.chosen.keys() & outcome.succeeded)
        lines = [f"{sizing.display_name} has {size} workers, {sizing.wanted} were requested", *sizing.staying]
        hint = "run the same command again once the nodes that stay can be drained"
        hint += f"; {sizing.way_to_remove_more}" if sizing.options else ""
    else:
        size = sizing.before + len(outcome.succeeded)
        passed_over = by_host((name, f"{name}: passed over: {why}") for name, why in sizing.passed_over.items())
        lines = [f"{sizing.display_name} has {size} of the {sizing.wanted} requested workers", passed_over]
        hint = "put more hosts on standby, then run the same command again"
    if failure:
        lines.append(failure.message)
    return PartialError(as_lines(lines), hint=hint)


def show_sizing(plan: Plan, outcome: Outcome | None, *, verbose: bool = False) -> None:
    """Print the outcome of a run that sets the number of workers, or that the number is reached already."""
    if plan.empty and plan.sizing:
        out().print(f"{plan.sizing.display_name} has {plan.sizing.before} workers already: nothing to do")
    show(outcome, verbose=verbose)
