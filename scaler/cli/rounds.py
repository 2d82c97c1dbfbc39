"""Run a change that is several runs, each planned from the state that the one before it left."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import typer

from scaler.cli.run_change import on_hosts, perform, read_inventory, repeat_if_stale
from scaler.errors import AbortedError, GuardError, PartialError, ScalerError, StepError

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.app.session import Session
    from scaler.cli.output.report import Report
    from scaler.engine.run import Outcome
    from scaler.plan.plan import Plan


def perform_round(report: Report, session: Session, wanted: Plan, confirmed: Plan | None) -> Outcome | None:
    """Perform ``wanted``. After the ``confirmed`` first plan nobody is prompted, and any other host is refused."""
    if confirmed:
        if others := {host.name for host in wanted.hosts} - confirmed.named_hosts:
            raise GuardError(
                f"not changed, since the confirmed plan did not name them: {', '.join(sorted(others))}",
                hint="run the same command again",
            )
        report.yes = True
    return perform(report, session, wanted)


def change_in_rounds(
    report: Report, cluster: str, doing: str, prepare: Callable[[Session, Sequence[Plan]], Plan]
) -> None:
    """Carry out the plans of ``prepare``, which gets those before, until one is empty or fails; only one is confirmed.

    A failed reboot is no end: ``prepare`` decides what follows it. With --plan, only the first plan is shown.
    """
    from scaler.cli.output import outcome

    rounds: list[tuple[Plan, Outcome | None]] = []

    def change() -> None:
        with on_hosts(report, read_inventory(report, cluster), doing) as session:
            wanted = prepare(session, [plan for plan, _ in rounds])
            if any(wanted.steps == plan.steps for plan, _ in rounds):
                raise StepError(f"{wanted.hosts[-1].name}: the last run had no lasting effect", hint="scaler status")
            before, committed = report.installer, report.committed
            rounds.append((wanted, perform_round(report, session, wanted, rounds[0][0] if rounds else None)))
            report.committed = report.committed or committed
            # The installer's inventory needs the lines of all rounds.
            if before:
                now = report.installer
                report.installer = now.model_copy(update={"lines": before.lines + now.lines}) if now else before

    error = None
    try:
        while not rounds or (rounds[-1][1] and not error):
            repeat_if_stale(report, change)
            error = None if rounds[-1][0].reboot else outcome.error(rounds[-1][1], {})
    except ScalerError as e:
        if not rounds:
            raise
        error = e
    _report(report, rounds, error)


def _report(report: Report, rounds: Sequence[tuple[Plan, Outcome | None]], error: ScalerError | None) -> None:
    from scaler.cli.output import outcome

    results = [outcome.data(plan, run, {}) for plan, run in rounds if run] or [outcome.data(*rounds[0], {})]
    data: dict[str, Any] = {**results[-1], "changed": any(each["changed"] for each in results)}
    data |= {key: [x for each in results for x in each.get(key, ())] for key in ("added", "removed", "rebooted")}
    data |= {key: {k: v for each in results for k, v in each[key].items()} for key in ("failed", "later")}
    first, last = rounds[0][0], rounds[-1][0]
    if first.candidates:
        data["plan"] |= first.model_dump(mode="json", include={"candidates"})
    # An empty last plan names the hosts that are left as they are.
    data["warnings"] = [*(x for each in results for x in each["warnings"]), *(last.warnings if last.empty else ())]
    data["later"] |= last.skipped if last.empty else {}
    if error and (data["removed"] or data["rebooted"]) and not isinstance(error, AbortedError):
        error = PartialError(error.message, hint=error.hint)

    def show() -> None:
        for _, run in rounds:
            outcome.show(run, verbose=report.verbose)
        if not data["plan"]["steps"] and not data["plan"]["warnings"]:
            typer.echo("no worker needs it: nothing to do")

    report.result(data, show, error)
