"""Format runs, as read from their journals, as text and as data."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler import steps
from scaler.app.runs import next_move
from scaler.cli.output import table
from scaler.cli.output.console import out, paragraph
from scaler.engine.history import changed_later, known_steps, left_half_way
from scaler.engine.journal import runs_dir
from scaler.errors import PartialError, ScalerError, StepError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.app.rollback import Prepared
    from scaler.engine.history import Run
    from scaler.engine.run import Outcome


def data(run: Run, all_runs: Sequence[Run]) -> dict[str, Any]:
    """Return one run of the list."""
    return {
        "run": run.name,
        "began": run.began.isoformat() if run.began else None,
        "change": run.change,
        "hosts": list(run.hosts),
        "status": run.status,
        "job": run.job,
        "seconds": round(run.seconds, 3),
        "half_way": sorted(left_half_way(run, all_runs)),
        "resumes": run.plan.resumes if run.plan else "",
        "rolls_back": run.plan.rolls_back if run.plan else "",
        "taken_over": changed_later(run, all_runs),
        "problem": run.problem,
        "next": next_move(run, all_runs),
    }


def details(run: Run, all_runs: Sequence[Run]) -> dict[str, Any]:
    """Return all details of one run."""
    return {
        **data(run, all_runs),
        "plan": run.plan.to_json() if run.plan else None,
        "failed": run.failed,
        "left": run.left,
        "facts": run.facts,
        "events": [event.model_dump(mode="json", exclude_defaults=True) for event in run.events],
    }


def show_list(cluster: str, listed: Sequence[Run], all_runs: Sequence[Run]) -> None:
    """Print the runs, a line each."""
    if not listed:
        out().print(f"no {'unfinished ' if all_runs else ''}runs in {runs_dir(cluster)}")
        return
    rows = [("run", "began (UTC)", "change", "hosts", "status", "seconds", "then")]
    for run in listed:
        began = f"{run.began:%Y-%m-%d %H:%M:%S}" if run.began else ""
        words = (run.name, began, run.change, " ".join(run.hosts), run.status, f"{run.seconds:.1f}")
        rows.append((*words, _related_runs(run, all_runs)))
    # Not a table of rich's, which truncates names if the terminal is narrow: users copy them.
    console = out()
    for line in table.lines(rows):
        console.print(line)


def _related_runs(run: Run, all_runs: Sequence[Run]) -> str:
    """Return which run this one resumes or rolls back, and which later run resumed or rolled back this one."""
    kinds = {other.name: other for other in all_runs}
    items = []
    if run.plan and run.plan.resumes:
        items.append(f"resumes {run.plan.resumes}")
    if run.plan and run.plan.rolls_back:
        items.append(f"rolls back {run.plan.rolls_back}")
    for name in sorted(set(changed_later(run, all_runs).values()) if run.status != "done" else ()):
        plan = kinds[name].plan
        items.append(f"{'rolled back' if plan and plan.rolls_back == run.name else 'resumed'} by {name}")
    return ", ".join(items) or run.problem


def show(run: Run, all_runs: Sequence[Run]) -> None:
    """Print one run: its plan, what happened when, and what to do next."""
    console = out()
    console.print(f"run {run.name}: {run.change} {' '.join(run.hosts)}: {run.status}", style="bold")
    then = _related_runs(run, all_runs)
    if then:
        console.print(then)
    for number, spec in enumerate(run.plan.steps if run.plan else (), 1):
        console.print(f"{number:3}. {_title(spec.step)}: {', '.join(spec.hosts)}")
    for event in run.events:
        words = [event.kind, event.step, " ".join(event.hosts), event.message]
        if event.kind == "step-fact":
            words.append(" ".join(f"{key}={value}" for key, value in event.data.items()))
        console.print(f"{event.at:%H:%M:%S}  {'  '.join(filter(None, words))}", style="dim")
    for name, reason in run.failed.items():
        paragraph(console, f"✗ {name}: {reason}", "red")
    for name, reason in run.left.items():
        paragraph(console, f"✗ {name}: left as it is: {reason}", "red")
    move = next_move(run, all_runs)
    if move:
        paragraph(console, f"next:  {move}")


def _title(step: str) -> str:
    return steps.find(step).title if step in known_steps() else step


def show_rollback(prepared: Prepared) -> None:
    """Print what a rollback will undo, in order, and which hosts it will not change."""
    console = out()
    console.print(f"Plan: roll back run {prepared.of.name} on cluster {prepared.plan.cluster}", style="bold")
    for run in prepared.earlier:
        console.print(f"  also roll back run {run}, which this run continued")
    for host in prepared.rolled_back:
        result = [_title(step) for step in reversed(prepared.begun[host.name])]
        console.print(f"  host {host.name} ({host.address}): roll back {', '.join(result)}")
    for name, why in prepared.keeps.items():
        paragraph(console, f"  host {name} is not changed: {why}", "yellow")


def rollback_data(prepared: Prepared, outcome: Outcome | None) -> dict[str, Any]:
    """Return the outcome of a rollback for programs; ``outcome`` is None if nothing was done."""
    return {
        "plan": prepared.plan.to_json(),
        "run": outcome.run if outcome else None,
        "rolls_back": prepared.of.name,
        "taken_back": list(outcome.made) if outcome else [],
        "left": dict(outcome.left if outcome else prepared.keeps),
        "waiting": [] if outcome else [host.name for host in prepared.rolled_back],
        "changed": bool(outcome and outcome.made),
    }


def rollback_error(outcome: Outcome | None) -> ScalerError | None:
    """Return the error that a rollback ends with; None if nothing of the run is left."""
    if outcome is None or not outcome.left:
        return None
    count = len(outcome.made) + len(outcome.left)
    reasons = "\n".join(f"{name}: left as it is: {why}" for name, why in outcome.left.items())
    kind = PartialError if outcome.made else StepError
    return kind(f"{len(outcome.made)} of {count} hosts were reset\n{reasons}", hint="see scaler runs list")


def show_rolled_back(outcome: Outcome | None) -> None:
    """Print the hosts that were rolled back."""
    if outcome:
        console = out()
        console.print(f"done: rolled back on {', '.join(outcome.made) or 'no host'} (run {outcome.run})")
