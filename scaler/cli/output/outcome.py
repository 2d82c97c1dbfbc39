"""Format the outcome of a run, also of one that sets the number of workers, as data and as text."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from rich.box import SIMPLE
from rich.table import Table as RichTable

from scaler.cli.output import certs_view
from scaler.cli.output.console import out, paragraph
from scaler.engine.history import abandon_hint
from scaler.errors import PartialError, ScalerError, StepError
from scaler.maintenance.restore import view as restore_view
from scaler.model.summaries import as_lines, by_host, by_named_host, host_list, shown
from scaler.plan.membership import MembershipTable

if TYPE_CHECKING:
    from scaler.engine.run import Outcome
    from scaler.plan.plan import Plan
    from scaler.plan.standby import Sizing


def data(plan: Plan, outcome: Outcome | None, refused: dict[str, str]) -> dict[str, Any]:
    """Return the outcome of a run for programs; ``outcome`` is None if no run was needed or requested."""
    succeeded = outcome.succeeded if outcome else ()
    return {
        "plan": plan.to_json(),
        "run": outcome.run if outcome else None,
        "added": [name for name in succeeded if plan.adds_to and (not plan.removes_from or name in plan.joins)],
        "removed": [name for name in succeeded if plan.removes_from and name not in plan.joins],
        "present": list(plan.present),
        "failed": {**refused, **(outcome.failed if outcome else {})},
        "left": outcome.left if outcome else {},
        "seconds": {name: round(value, 3) for name, value in outcome.seconds.items()} if outcome else {},
        "measures": outcome.measures if outcome else {},
        "later": outcome.later if outcome else {},
        "warnings": list(outcome.warnings) if outcome else [],
        "changed": bool(outcome and outcome.succeeded),
        "repaired": [name for name in succeeded if name in plan.present],
        **(certs_view.renewal_data(plan.renewal, outcome) if plan.renewal else {}),
        **({plan.result: list(succeeded)} if plan.result else {}),
        **({"added": [name for name in succeeded if name in plan.restore.rebuilt]} if plan.restore else {}),
    }


def error(outcome: Outcome | None, refused: dict[str, str]) -> ScalerError | None:
    """Return the error that a run ends with; None if every host succeeded."""
    failed = {**refused, **(outcome.failed if outcome else {})}
    if not failed:
        return None
    left = outcome.left if outcome else {}
    reasons = [(name, f"{name}: {reason.removeprefix(f'{name}: ')}") for name, reason in failed.items()]
    reasons += [(name, f"{name}: left as it is: {reason}") for name, reason in left.items()]
    succeeded, waiting = (outcome.succeeded, outcome.waiting) if outcome else ((), ())
    reasons += [(name, f"{name}: skipped: the run stopped earlier") for name in waiting]
    count = len(succeeded) + len(failed) + len(waiting)
    again = "fix the cause, then run the same command again: it finishes what is missing"
    again += f"; {abandon_hint(outcome.run)}" if outcome and left else ""
    # A journal does not have the hosts that were refused.
    lines = (
        by_host(reasons, f"for each host: scaler runs show {outcome.run}")
        if outcome and not refused
        else by_host(reasons)
    )
    kind = PartialError if succeeded else StepError
    return kind(f"{len(succeeded)} of {count} hosts succeeded\n" + lines, hint=again)


def show(outcome: Outcome | None, *, verbose: bool = False) -> None:
    """Print the hosts that succeeded, control-plane membership, warnings, and what is left for later."""
    if outcome is None:
        return
    if outcome.succeeded:
        hosts, seconds = shown(host_list(outcome.succeeded), verbose=verbose), sum(outcome.seconds.values())
        out().print(f"done: {hosts} ({seconds:.1f} s, run {outcome.run})")
    if (two_voters := outcome.measures.get("two_voters_seconds")) is not None:
        out().print(f"etcd had two voting members, and tolerated no failure, for {two_voters:.1f} s")
    for note in restore_view.result_notes(outcome.measures):
        paragraph(out(), f"note: {note}", "")
    if snapshot := outcome.measures.get("snapshot"):
        paragraph(out(), f"note: this run's snapshot of etcd is {snapshot}", "")
    if "sets" in outcome.measures:
        _show_membership(MembershipTable.model_validate(outcome.measures["sets"]))
    if left := outcome.measures.get("left_on_hosts"):
        kept = by_host((name, f"note: {name} keeps {'; '.join(what)}") for name, what in left.items())
        paragraph(out(), shown(kept, verbose=verbose), "")
    warnings = by_named_host((f"warning: {each}" for each in outcome.warnings), {*outcome.succeeded, *outcome.failed})
    # What is left for later is not folded: each line has work for the operator, and no later command shows it.
    later = [f"later: {name}: {why}" for name, why in outcome.later.items()]
    for line in filter(None, [shown(warnings, verbose=verbose), *later]):
        paragraph(out(), line, "yellow")


def _show_membership(table: MembershipTable) -> None:
    """Print control-plane membership; in a healthy cluster, all rows of the same kind are equal."""
    grid = RichTable("membership", *table.hosts, box=SIMPLE, pad_edge=False)
    for row in table.rows:
        grid.add_row(row.title, *("✓" if host in row.hosts else "" for host in table.hosts))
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
        left = sizing.before - len(outcome.succeeded)
        size = f"{sizing.display_name} has {left} workers, {sizing.wanted} were requested"
        return PartialError(
            as_lines([size, *sizing.staying, *([failure.message] if failure else [])]),
            hint="run the same command again once the nodes that stay can be drained",
        )
    lines = [
        f"{sizing.display_name} has {sizing.before + len(outcome.succeeded)} of the {sizing.wanted} requested workers"
    ]
    lines += [by_host((name, f"{name}: passed over: {why}") for name, why in sizing.passed_over.items())]
    lines += [failure.message] if failure else []
    return PartialError(as_lines(lines), hint="put more hosts on standby, then run the same command again")


def show_sizing(plan: Plan, outcome: Outcome | None, *, verbose: bool = False) -> None:
    """Print what was done."""
    if plan.empty and plan.sizing:
        out().print(f"{plan.sizing.display_name} has {plan.sizing.before} workers already: nothing to do")
    show(outcome, verbose=verbose)
