"""Format runs, as read from their journals, as text and as data."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING, Any

from scaler.cli.output import step_lines
from scaler.cli.output.console import lines, out, paragraph
from scaler.engine.history import finish_or_abandon_hint
from scaler.engine.journal import Reader, runs_dir
from scaler.errors import PartialError, ScalerError, StepError
from scaler.migrations import journals
from scaler.model.plans import known_steps
from scaler.model.summaries import by_host, host_list, shown

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.engine.events import Event
    from scaler.engine.history import History
    from scaler.engine.prune import Pruning
    from scaler.engine.run import Outcome
    from scaler.engine.run_summary import Run
    from scaler.runs.abandon import Abandonment
    from scaler.runs.rollback import PreparedRollback


def data(run: Run, known: History) -> dict[str, Any]:
    """Return one run of the list."""
    return {
        "run": run.name,
        "began": run.began.isoformat() if run.began else None,
        "change": run.change,
        "hosts": list(run.hosts),
        "status": run.status,
        "job": run.job,
        "seconds": round(run.seconds, 3),
        "half_way": sorted(known.incomplete_hosts(run)),
        "resumes": run.resumes,
        "abandons": run.abandons,
        "rolls_back": run.plan.rolls_back if run.plan else "",
        "taken_over": known.changed_later(run) | known.successors(run),
        "problem": run.problem,
        "next": known.next_step(run),
    }


def learn_secrets(run: Run) -> None:
    """Keep the secrets in the journal of ``run`` out of the output."""
    for first in islice(Reader(run.path), 1):
        journals.learn_secrets(first.data)


def details(run: Run, known: History) -> dict[str, Any]:
    """Return all details of one run."""
    events = run.events
    return {
        **data(run, known),
        "plan": run.plan.to_json() if run.plan else None,
        "failed": run.failed,
        "left": run.not_undone,
        "facts": [event.data for event in events if event.kind == "step-fact"],
        "events": [event.model_dump(mode="json", exclude_defaults=True) for event in events],
    }


def show_list(cluster: str, listed: Sequence[Run], known: History) -> None:
    """Print the runs, a line each."""
    if not listed:
        out().print(f"no {'unfinished ' if known.runs else ''}runs in {runs_dir(cluster)}")
        return
    rows = [("run", "began (UTC)", "change", "hosts", "status", "seconds", "then")]
    for run in listed:
        began = f"{run.began:%Y-%m-%d %H:%M:%S}" if run.began else ""
        words = (run.name, began, run.change, " ".join(run.hosts), run.status, f"{run.seconds:.1f}")
        rows.append((*words, _related_runs(run, known)))
    # Not a table of rich's, which truncates names if the terminal is narrow: users copy them.
    out().print("\n".join(lines(rows)))


def _related_runs(run: Run, known: History) -> str:
    """Return what became of a run: its own rollback, the earlier run that it names, and later runs that took over."""
    named = {"resumes": run.resumes, "rolls back": run.plan and run.plan.rolls_back, "abandons": run.abandons}
    related = [f"{verb} {name}" for verb, name in named.items() if name]
    successors = known.successors(run).items() if run.status != "done" else ()
    related += sorted({f"{_how_taken_over(run, known.runs[name], host)} by {name}" for host, name in successors})
    return ", ".join(filter(None, [_own_rollback(run), *related, run.problem]))


def _own_rollback(run: Run) -> str:
    """Return that ``run`` has rolled its hosts back after a failure, with their names unless it was all of them."""
    if not run.undone or run.is_rollback:
        return ""
    if run.undone.issuperset(run.hosts):
        return "rolled back"
    return f"{shown(host_list(sorted(run.undone)))} rolled back"


def _how_taken_over(run: Run, later: Run, host: str) -> str:
    if later.abandons:
        return "abandoned"
    if later.plan and later.plan.rolls_back:
        return "rolled back"
    continues = later.resumes or later.kind is run.kind or run.name in later.continues.get(host, ())
    return "resumed" if continues else "taken over"


def show(run: Run, known: History) -> None:
    """Print one run: its plan, what happened when, and what to do next."""
    console = out()
    console.print(f"run {run.name}: {run.change} {' '.join(run.hosts)}: {run.status}", style="bold")
    then = _related_runs(run, known)
    if then:
        console.print(then)
    for number, spec in enumerate(run.plan.steps if run.plan else (), 1):
        console.print(f"{number:3}. {step_lines.planned(known_steps.title_of(spec.step), spec.step, spec.hosts)}")
    for event in run.events:
        console.print(_event_line(event), style="dim")
    for name, reason in run.failed.items():
        paragraph(console, f"✗ {name}: {reason}", "red")
    for name, reason in run.not_undone.items():
        paragraph(console, f"✗ {name}: left as it is: {reason}", "red")
    move = known.next_step(run)
    if move:
        paragraph(console, f"next:  {move}")


def _event_line(event: Event) -> str:
    """Return an event with its time, its step, the hosts that it is about, and its message or facts."""
    is_about_step = event.kind in {"step-intent", "step-progress", "step-fact", "step-done"}
    hosts = step_lines.own_hosts(event.step, event.hosts) if is_about_step else event.hosts
    words = [event.kind, event.step, " ".join(hosts), event.message]
    if event.kind == "step-fact":
        words.append(" ".join(_key_values(event.data)))
    elif event.changed_hosts:
        words.append(f"changed: {' '.join(event.changed_hosts)}")
    return f"{event.at:%H:%M:%S}  {'  '.join(filter(None, words))}"


def _key_values(value: object, key: str = "") -> Iterator[str]:
    """Yield a JSON ``value`` as words like ``operation.pool=web``; empty values are left out."""
    if isinstance(value, dict):
        for name, item in value.items():
            yield from _key_values(item, f"{key}.{name}" if key else name)
    elif isinstance(value, list):
        if any(isinstance(item, dict | list) for item in value):
            yield from _key_values(dict(enumerate(value, 1)), key)
        elif value:
            yield f"{key}={','.join(map(str, value))}"
    elif value not in {None, ""}:
        yield f"{key}={value}"


def show_pruning(cluster: str, pruning: Pruning) -> None:
    """Print the runs that will be deleted, and why others stay."""
    console = out()
    if pruning.delete:
        console.print(f"Plan: delete the journals of {_count(pruning)} of cluster {cluster}", style="bold")
        rows = [(f"  {run.name}", run.change, " ".join(run.hosts), run.status) for run in pruning.delete]
        console.print("\n".join(lines(rows)))
    for name, why in pruning.kept.items():
        console.print(f"run {name} is kept: {why}", style="yellow")


def pruning_data(pruning: Pruning, *, deleted: bool) -> dict[str, Any]:
    """Return the outcome of pruning for programs."""
    names = [run.name for run in pruning.delete]
    return {
        "deleted": names if deleted else [],
        "waiting": [] if deleted else names,
        "kept": pruning.kept,
        "changed": deleted,
    }


def show_pruned(pruning: Pruning, *, deleted: bool) -> None:
    """Print how many runs were deleted."""
    if deleted:
        out().print(f"done: deleted {_count(pruning)}")
    elif not pruning.delete:
        out().print("no run to delete")


def _count(pruning: Pruning) -> str:
    return "1 run" if len(pruning.delete) == 1 else f"{len(pruning.delete)} runs"


def rollback_data(prepared: PreparedRollback, outcome: Outcome | None) -> dict[str, Any]:
    """Return the outcome of a rollback for programs; ``outcome`` is None if nothing was done."""
    return {
        "plan": prepared.plan.to_json(),
        "run": outcome.run if outcome else None,
        "rolls_back": prepared.run.name,
        "taken_back": list(outcome.succeeded) if outcome else [],
        "left": dict(outcome.left if outcome else prepared.keeps),
        "later": {},
        "waiting": [] if outcome else [host.name for host in prepared.rolled_back],
        "changed": bool(outcome and outcome.succeeded),
    }


def rollback_error(run: Run, known: History, outcome: Outcome | None) -> ScalerError | None:
    """Return the error that the rollback of ``run`` ends with; None if nothing of the run is left."""
    if outcome is None or not outcome.left:
        return None
    count = len(outcome.succeeded) + len(outcome.left)
    reasons = by_host((name, f"{name}: left as it is: {why}") for name, why in outcome.left.items())
    kind = PartialError if outcome.succeeded else StepError
    hint = "see scaler runs list"
    if not known.incomplete_hosts(run).isdisjoint(outcome.left):
        hint = finish_or_abandon_hint(run.name)
    return kind(f"{len(outcome.succeeded)} of {count} hosts were rolled back\n" + reasons, hint=hint)


def show_rolled_back(outcome: Outcome | None) -> None:
    """Print the hosts that were rolled back."""
    if outcome and (outcome.succeeded or not outcome.left):
        out().print(f"done: rolled back on {shown(host_list(outcome.succeeded)) or 'no host'} (run {outcome.run})")


def show_abandonment(prepared: Abandonment) -> None:
    """Print which run will be given up."""
    run = prepared.run
    console = out()
    console.print(f"Plan: give up run {run.name} ({run.change}) on cluster {prepared.plan.cluster}", style="bold")
    returning = ", ".join(prepared.returning)
    changed = f"DaemonSets and traffic return to {returning}." if returning else "No host is changed."
    console.print(f"{changed} The run can then be neither resumed nor rolled back, and blocks no job.")


def abandonment_data(prepared: Abandonment, outcome: Outcome | None) -> dict[str, Any]:
    """Return the outcome of giving up a run for programs; ``outcome`` is None if nothing was done."""
    return {
        "run": outcome.run if outcome else None,
        "abandons": prepared.run.name,
        "later": {},
        "changed": outcome is not None,
    }


def show_abandoned(prepared: Abandonment, outcome: Outcome | None) -> None:
    """Print that the run is given up."""
    if outcome:
        out().print(f"done: gave up run {prepared.run.name}")
