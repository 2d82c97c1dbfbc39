"""Find out what a job would do now, and whether it can run at its times. Nothing is changed, recorded or sent."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.clients.parallel import catch_error
from scaler.clients.timeouts import scaled
from scaler.engine import history
from scaler.errors import GuardError
from scaler.jobs import apply_guards, argv, due, guards, health, readiness
from scaler.jobs.actions import Apply
from scaler.jobs.readiness import obstacles
from scaler.jobs.readiness.result import JobCheck, Passed, findings_of
from scaler.jobs.running import calls, takeover
from scaler.jobs.timers import probe
from scaler.model.findings import Finding, FindingKind
from scaler.model.plans.plan import CombinedPlan
from scaler.model.summaries import host_list, shown

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence
    from datetime import datetime

    from scaler.clients.local.scaler_process import Commands
    from scaler.engine.run_summary import Run
    from scaler.errors import ScalerError
    from scaler.jobs.model import NamedJob
    from scaler.jobs.service import ClusterJobs


class Preview(NamedTuple):
    """The checks, the data of the action with --plan, and the error that a run would end with in its window."""

    checks: list[JobCheck]
    planned: Mapping[str, Any]
    error: ScalerError | None
    findings: Sequence[Finding] = ()


def of(known: ClusterJobs, named: NamedJob, now: datetime, commands: Commands) -> Preview:
    """Check all conditions of the job, and plan its action, also if one of them stops it."""
    job = named.job
    checks = list(_time_checks(named, now))
    if job.guards.no_alert:
        alert = catch_error(lambda: guards.must_have_no_alert(job.guards))
        checks.append(_guard_check("no_alert", alert, "no alert fires"))
    planned: Mapping[str, Any] = {}
    findings: Sequence[Finding] = ()
    if job.action.makes_run:
        result = commands.run(argv.plan(job.action, str(known.directory)), seconds=job.limit)
        if result.exit_code:
            return Preview(checks, {}, calls.error_of(result, "planning failed"))
        planned, findings = result.data, result.findings
    if job.action.changes:
        if short := planned.get("short"):
            message = f"a run now would miss its size by {short}, and fail"
            checks.append(Finding.action("action", message, fix="remove the obstacles, or change the job's size"))
        checks += _unfinished_run_checks(known, named, planned)
        size_checks = _apply_checks if isinstance(job.action, Apply) else _size_checks
        checks += size_checks(known, named, planned, commands)
    # An unfinished run that blocks the plan is reported once.
    refused = {check.cause for check in findings_of(checks, FindingKind.unmet)}
    checks += [check for check in readiness.check(known, [named], now) if check.cause not in refused]
    checks += probe.of_installed(known, [named], now)
    refusal = next(iter(findings_of(checks, FindingKind.unmet)), None)
    if refusal is None:
        return Preview(checks, planned, None, findings)
    message = refusal.message if refusal.cause == "sizes" else f"job {named.name} would be refused: {refusal.message}"
    return Preview(checks, planned, GuardError(message, hint=refusal.fix), findings)


def _guard_check(key: str, refusal: ScalerError | str | None, otherwise: str) -> JobCheck:
    """Return the result of the guard ``key``; ``otherwise`` is its message if there is no ``refusal``."""
    cause = key.replace("_", "-")
    if not refusal:
        return Passed(cause, otherwise)
    if isinstance(refusal, str):
        return Finding.unmet(cause, refusal, fix=f"change the job's action or its {key} in jobs.yaml")
    return Finding.unmet(cause, refusal.message, fix=refusal.hint)


def _time_checks(named: NamedJob, now: datetime) -> Iterator[JobCheck]:
    job = named.job
    if not job.enabled:
        yield Finding.note("enabled", "the job is disabled, and runs only by hand")
    if closed := guards.outside_window(job.window, now, named.time_zone):
        yield Finding.note("window", f"a run now would be skipped: {closed}")
    else:
        yield Passed("window", "open" if job.window else "any time")
    if holiday := due.why_skipped_date(named, now):
        yield Finding.note("skip-dates", f"a run now would be skipped: {holiday}")


def _unfinished_run_checks(known: ClusterJobs, named: NamedJob, planned: Mapping[str, Any]) -> Iterator[JobCheck]:
    # The command that planned has downloaded the journals of other machines.
    journals = history.History(history.runs(known.cluster))
    replaced = {run.name for run in takeover.replaced_runs(named, known.jobs.named(), journals)}
    for run in journals.unfinished():
        if run.job == named.name and isinstance(named.job.action, Apply):
            yield Finding.note("no-unfinished", f"the plan below continues run {run.name} ({run.change})")
        elif run.name in replaced or run.job == named.name:
            first = _describe_closing(journals, run) if run.name in replaced else "resumed"
            message = f"run {run.name} ({run.change}) would first be {first}; the plan below does not include that"
            yield Finding.note("no-unfinished", message)
    if not named.job.guards.no_unfinished:
        return
    hosts = {*guards.planned_hosts(planned), *named.job.action.named_hosts}
    plan = planned["plan"] if hosts else {}
    blocked = obstacles.find_blocking_run(known, named, journals, hosts, plan=plan, ignored=replaced)
    yield _guard_check("no_unfinished", blocked, "no unfinished run blocks it")


def _describe_closing(journals: history.History, run: Run) -> str:
    """Return how a job would close ``run``, like "rolled back on w1 and finished on w2"."""
    if not run.kind.rollback_by:
        return "given up"
    undoable = journals.undoable_hosts(run)
    hosts = {"rolled back": undoable, "finished": journals.incomplete_hosts(run) - undoable}
    return " and ".join(f"{verb} on {shown(host_list(sorted(names)))}" for verb, names in hosts.items() if names)


def _size_checks(
    known: ClusterJobs, named: NamedJob, planned: Mapping[str, Any], commands: Commands
) -> Iterator[JobCheck]:
    limits, change = named.job.guards, guards.planned_change(planned)
    if limits.max_change is not None:
        within = f"it changes {change.nodes} of at most {limits.max_change} nodes"
        yield _guard_check("max_change", guards.exceeds_max_change(limits, change), within)
    if limits.min_ready is not None:
        status = commands.run(argv.status(str(known.directory)), seconds=scaled(calls.STATUS_SECONDS))
        enough = f"at least {limits.min_ready} nodes of the whole cluster stay Ready"
        yield _guard_check("min_ready", guards.below_min_ready(limits, change, health.of_status(status.data)), enough)


def _apply_checks(
    known: ClusterJobs, named: NamedJob, planned: Mapping[str, Any], commands: Commands
) -> Iterator[JobCheck]:
    limits = named.job.guards
    rounds = apply_guards.rounds_of(CombinedPlan.model_validate(planned["plan"]))
    yield _guard_check("action", apply_guards.control_plane_error(rounds), "control-plane membership does not change")
    if limits.max_change is not None:
        within = f"it changes {len(apply_guards.changed_hosts(rounds))} of at most {limits.max_change} hosts"
        yield _guard_check("max_change", apply_guards.exceeds_max_change(limits, rounds), within)
    if limits.min_ready is not None:
        status = commands.run(argv.status(str(known.directory)), seconds=scaled(calls.STATUS_SECONDS))
        nodes = status.data.get("nodes")
        if nodes is None:
            why = guards.below_min_ready(limits, guards.NodeChange(), health=None)
        else:
            why = apply_guards.below_min_ready(limits, rounds, [node["name"] for node in nodes if node["ready"]])
        yield _guard_check("min_ready", why, f"no drain or removal leaves fewer than {limits.min_ready} nodes Ready")
