"""Format jobs, the records of their runs, and their units, as text and as data."""

from __future__ import annotations

import shlex
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any
from zoneinfo import ZoneInfo

lazy from rich.progress import Progress, SpinnerColumn, TextColumn, TimeElapsedColumn

from scaler.cli.output.console import lines as table_lines
from scaler.cli.output.console import out, paragraph
from scaler.cli.output.report import Output
from scaler.clients.local import terminal
from scaler.jobs.actions import Apply
from scaler.jobs.model import DAYS
from scaler.jobs.readiness.result import NOT_CHECKED, Passed, result_of, to_json
from scaler.jobs.timers import calendars
from scaler.model.durations import as_text
from scaler.model.findings import FindingKind
from scaler.model.inventory import Cluster
lazy from scaler.applied.groups import cluster_before
lazy from scaler.cli.output import apply_view, hints, plan_view
lazy from scaler.jobs import argv, history
lazy from scaler.model.plans.plan import CombinedPlan
lazy from scaler.model.plans.pool_plan import read_plan

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence
    from datetime import datetime

    from scaler.cli.output.report import Report
    from scaler.jobs.history import JobRecord
    from scaler.jobs.model import NamedJob
    from scaler.jobs.readiness.result import JobCheck
    from scaler.jobs.running.preview import Preview
    from scaler.jobs.service import ClusterJobs
    from scaler.jobs.timers.install import UnitChange

_TIMES = 5
# As many as fit on one line.
_SHOWN = 3
_MARKS = {"ok": ("✓", ""), "warning": ("!", "yellow"), "skipped": ("!", "yellow"), "refused": ("✗", "red")}


@contextmanager
def spinner(report: Report, job: str) -> Iterator[None]:
    """On a terminal, show for how long ``job`` has been running; its commands print no progress."""
    if report.output is not Output.text or not report.err.is_terminal:
        yield
        return
    label = TextColumn("job {task.description} is running", markup=False)
    progress = Progress(SpinnerColumn(), label, TimeElapsedColumn(), console=report.err, transient=True)
    progress.add_task(job, total=None)
    terminal.SPINNERS.add(progress)
    try:
        with progress:
            yield
    finally:
        terminal.SPINNERS.discard(progress)


def row(known: ClusterJobs, named: NamedJob, due: Sequence[datetime]) -> dict[str, Any]:
    """Return one job of the list; ``due`` are its next times."""
    last = history.last(known.cluster, named.name)
    return {
        "job": named.name,
        "description": named.job.description,
        "schedule": named.job.schedule,
        "time_zone": named.time_zone,
        "enabled": named.job.enabled,
        "command": command(known, named),
        "next": due[0].isoformat() if due and named.job.enabled else None,
        "last": data(last) if last else None,
    }


def command(known: ClusterJobs, named: NamedJob) -> str:
    """Return the job's action as a command line."""
    return argv.for_people(argv.command(named.job.action, known.given or known.cluster))


def details(known: ClusterJobs, named: NamedJob, now: datetime) -> dict[str, Any]:
    """Return all details of one job, including the calendar expressions of its timer."""
    due = calendars.next_times(known, named, now, _TIMES)
    return {
        **row(known, named, due),
        "file": str(known.path),
        "calendars": list(calendars.of_job(known, named, now)),
        "times": [time.isoformat() for time in due],
        "settings": named.job.model_dump(mode="json", exclude={"notify"}),
        "told": [target.display_name for target in named.notify],
    }


def data(record: JobRecord) -> dict[str, Any]:
    """Return a record for programs."""
    return {**record.to_json(), "seconds": round(record.seconds, 3)}


def show_list(known: ClusterJobs, rows: Sequence[Mapping[str, Any]]) -> None:
    """Print the jobs, a line each."""
    if not rows:
        out().print(f"no jobs in {known.path}")
        return
    lines = [("job", "schedule", "time zone", "timer", "next (UTC)", "last", "command")]
    for each in rows:
        due = "off" if not each["enabled"] else _short(each["next"])
        last = each["last"]
        ended = f"{last['result']} {_short(last['began'])}" if last else ""
        lines.append(
            (each["job"], each["schedule"], each["time_zone"], each["timer"] or "", due, ended, each["command"])
        )
    _table(lines)


def show(job: Mapping[str, Any]) -> None:
    """Print one job."""
    console = out()
    console.print(f"job {job['job']}" + (f": {job['description']}" if job["description"] else ""), style="bold")
    settings = job["settings"]
    words = {
        "command": job["command"],
        "schedule": f"{job['schedule']} in {job['time_zone']}" + ("" if job["enabled"] else "; off"),
        "missed": settings["missed"],
        "window": _window(settings["window"]),
        "skip dates": ", ".join(settings["skip_dates"]) or "none",
        "guards": _guards(settings["guards"]),
        "on failure": _failure(settings["on_failure"]),
        "timeouts": f"{as_text(settings['wait_lock'])} for the lock, {as_text(settings['limit'])} for the whole run",
        "notifies": ", ".join(job["told"]) or "none",
        "next (UTC)": ", ".join(_short(time) for time in job["times"][:_SHOWN]),
        "file": job["file"],
    }
    for name, value in words.items():
        console.print(f"{name:<12}{value}")
    if job["last"]:
        console.print(f"{'last':<12}{job['last']['result']} {_short(job['last']['began'])} {job['last']['message']}")


def _window(window: Mapping[str, Any] | None) -> str:
    if not window:
        return "any time"
    until = f" to {window['not_after'][:5]}" if window["not_after"] else ""
    days = f" on {' '.join(window['days'])}" if len(window["days"]) < len(DAYS) else ""
    return f"{window['not_before'][:5]}{until}{days}"


def _guards(guards: Mapping[str, Any]) -> str:
    """Return the guards by their keys in the file, with the values of those that have one."""
    shown = {"no_unfinished": "", "no_alert": shlex.join(guards["no_alert"])}
    given = [name for name, setting in guards.items() if setting and name != "alert_timeout"]
    return ", ".join(f"{name} {shown.get(name, guards[name])}".rstrip() for name in given) or "none"


def _failure(policy: Mapping[str, Any]) -> str:
    again = f"{policy['retry']} retries, each after {as_text(policy['after'])}; then " if policy["retry"] else ""
    return again + {"leave": "the next run resumes it", "roll-back": "it is rolled back"}[policy["then"]]


def show_record(record: JobRecord) -> None:
    """Print the result of a job's run, and what it has changed."""
    hosts = {**record.hosts_by_change, "closed run": record.closed}
    text = "; ".join(f"{verb} {', '.join(names)}" for verb, names in hosts.items() if names)
    # Only the actions that can change the cluster have --yes.
    if "--yes" in record.action.split() and not (text or record.changed or record.later):
        text = "nothing had to change"
    if record.result == "done":
        out().print(f"job {record.job}: done in {record.seconds:.1f} s" + (text and f": {text}"))
    elif record.changed and text:
        out().print(f"job {record.job}: {text}")
    for each in dict.fromkeys(ran.run for ran in record.ran if ran.run):
        out().print(f"run: {each}")
    for each in record.reports:
        out().print(f"report: {each}")


def preview_data(known: ClusterJobs, named: NamedJob, preview: Preview) -> dict[str, Any]:
    """Return what a job would do, for programs."""
    return {
        "job": named.name,
        "command": command(known, named),
        "checks": list(map(to_json, preview.checks)),
        "plan": preview.planned.get("plan"),
        "changed": False,
    }


def show_checks(checks: Iterable[JobCheck]) -> None:
    """Print a line for each check; the report prints the actions, and the next steps of refusals."""
    for check in checks:
        kind = None if isinstance(check, Passed) else check.kind
        if kind is FindingKind.action:
            continue
        mark, style = _MARKS[result_of(check)]
        name = "" if check.cause == NOT_CHECKED else f"{to_json(check)['check']}: "
        text = str(check) if kind is FindingKind.note else check.message
        paragraph(out(), f"{mark} {name}{hints.add_cluster_option(text)}", style)


def show_preview(known: ClusterJobs, named: NamedJob, preview: Preview, *, verbose: bool) -> None:
    """Print the job's command, its checks, and the plan."""
    console = out()
    console.print(f"job {named.name}: {command(known, named)}", style="bold", soft_wrap=True)
    show_checks(preview.checks)
    if (fields := preview.planned.get("plan")) and known.inventory:
        # A plan in JSON has only their texts.
        findings = {"warnings": tuple(preview.findings)}
        if isinstance(named.job.action, Apply) and isinstance(known.inventory, Cluster):
            _show_rounds(
                CombinedPlan.model_validate(fields).model_copy(update=findings), known.inventory, verbose=verbose
            )
            return
        plan = read_plan(fields).model_copy(update=findings)
        plan_view.show(plan, known.inventory, verbose=verbose)
        if plan.empty and not plan.present and named.job.action.changes:
            console.print("nothing would change")
    elif not named.job.action.makes_run:
        console.print("this command changes no node, and has no plan")


def _show_rounds(plan: CombinedPlan, listed: Cluster, *, verbose: bool) -> None:
    """Print the plan of a job ``apply``, whose inventory ``listed`` has the groups as they will be afterwards."""
    clusters = [listed]
    for part in reversed(plan.rounds):
        clusters.insert(0, cluster_before(clusters[0], part))
    apply_view.show_plan(plan, clusters, verbose=verbose)
    if plan.empty:
        out().print("nothing would change")


def show_notified(errors: Mapping[str, str]) -> None:
    """Print each target of a test notification, with its error."""
    for target, error in errors.items():
        paragraph(out(), f"✗ {target}: {error}" if error else f"✓ {target}: sent", "red" if error else "")


def show_next(chosen: Iterable[NamedJob], due: Mapping[str, Sequence[datetime]]) -> None:
    """Print the next times, a line each."""
    lines = [("job", "time", "UTC")]
    for named in chosen:
        for time in due[named.name]:
            here = time.astimezone(ZoneInfo(named.time_zone))
            lines.append((named.name, f"{here:%a %Y-%m-%d %H:%M:%S %Z}", f"{time:%Y-%m-%d %H:%M:%S}"))
    _table(lines)


def next_lines(jobs: Iterable[NamedJob], due: Mapping[str, Sequence[datetime]]) -> Iterator[str]:
    """Yield the next times of each job in its zone, and in that of this machine if it differs."""
    for named in jobs:
        if not due[named.name]:
            yield f"job {named.name} has no next time"
        for time in due[named.name]:
            own, local = time.astimezone(ZoneInfo(named.time_zone)), time.astimezone()
            here = f" ({local:%a %H:%M %Z} on this machine)" if own.utcoffset() != local.utcoffset() else ""
            yield f"job {named.name} is due on {own:%a %Y-%m-%d %H:%M} {named.time_zone}{here}"


def times_data(due: Mapping[str, Sequence[datetime]]) -> dict[str, Any]:
    """Return the next times of jobs, for programs."""
    return {"times": {job: [time.isoformat() for time in times] for job, times in due.items()}}


def show_history(cluster: str, found: Sequence[JobRecord]) -> None:
    """Print records, a line each, with the first line of the message, or of what is left for later."""
    if not found:
        out().print(f"no runs of jobs in {history.directory(cluster)}")
        return
    lines = [("began (UTC)", "job", "result", "code", "seconds", "changed", "")]
    for record in found:
        changed = " ".join([*(f"+{name}" for name in record.added), *(f"-{name}" for name in record.removed)])
        words = (f"{record.began:%Y-%m-%d %H:%M:%S}", record.job, record.result, str(record.exit_code))
        first, *rest = _message_lines(record)
        lines.append((*words, f"{record.seconds:.1f}", changed, f"{first} …" if rest else first))
    _table(lines)
    if any(len(_message_lines(record)) > 1 for record in found):
        out().print("--output json has the rest of the messages that end with …")


def _message_lines(record: JobRecord) -> list[str]:
    return (record.message or "\n".join(f"later: {each}" for each in record.later)).strip().split("\n")


def unit_data(todo: Iterable[UnitChange], *, plan: bool) -> dict[str, Any]:
    """Return the changes of unit files, made or planned."""
    todo = list(todo)
    units = [{"path": str(each.path), "change": each.what, "diff": each.diff} for each in todo]
    return {"units": units, "changed": not plan and any(each.what not in {"keep", "in-use"} for each in todo)}


def show_units(todo: Iterable[UnitChange], *, plan: bool) -> None:
    """Print the changes of unit files; with ``plan``, the planned changes and their diffs."""
    console = out()
    words = {
        "write": "written",
        "change": "changed",
        "remove": "removed",
        "keep": "unchanged",
        "in-use": "kept while its job runs; repeat the command when that has ended",
    }
    todo = list(todo)
    for each in todo:
        console.print(f"{each.path}: {'would be ' if plan and each.what != 'keep' else ''}{words[each.what]}")
        if plan and each.diff:
            console.print(each.diff, style="dim")
    if not todo:
        console.print("no units of this cluster")


def _short(time: str | None) -> str:
    return time[:19].replace("T", " ") if time else ""


def _table(rows: Sequence[tuple[str, ...]]) -> None:
    # Not a table of rich's, which truncates words if the terminal is narrow: users copy them.
    for line in table_lines(rows):
        out().print(line)
