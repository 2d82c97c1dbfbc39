"""End the runs that jobs left unfinished: close or resume them before the action, roll them back after it."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.engine import history
from scaler.errors import (
    GuardError,
    ScalerError,
)
from scaler.jobs import argv as job_argv
from scaler.jobs.actions import Apply, Reboot, Repair, Scale
from scaler.jobs.running import checks, shared_runs, takeover
from scaler.jobs.running.calls import (
    JobCommandError,
    call,
    error_of,
    record_changes,
)

if TYPE_CHECKING:
    from scaler.engine.run_summary import Run
    from scaler.jobs.running.job_run import JobRun


def own_runs(run: JobRun) -> list[str]:
    """Return the job's unfinished runs; raises GuardError if one from the cluster is not the job's change."""
    known = run.journals()
    # A run with this job's name may only have tried to finish the change of another job.
    replaced = takeover.replaced_runs(run.named, run.jobs, known)
    inherited = {each.name for each in replaced if takeover.first_run(known, each).job != run.named.name}
    found = [each for each in known.unfinished() if each.job == run.named.name and each.name not in inherited]
    for each in found:
        if each.is_copy and each.plan and (why := shared_runs.why_foreign(run.named.job, each.plan)):
            raise GuardError(
                f"run {each.name} of another machine names this job, but {why}",
                hint=f"check it, and finish it by hand: scaler runs show {each.name} --cluster {run.quoted_directory}",
            )
    return [each.name for each in found]


def replaced_runs(run: JobRun) -> list[Run]:
    """Return the unfinished runs whose size this job replaces."""
    return takeover.replaced_runs(run.named, run.jobs, run.journals())


def close_replaced_runs(run: JobRun) -> None:
    """Close the unfinished runs whose size this job replaces."""
    if not isinstance(run.named.job.action, Scale):
        return
    if takeover.wait_for_earlier_job(run):
        checks.must_be_due(run)
        checks.check_guards(run)
    for old in reversed(replaced_runs(run)):
        try:
            takeover.close(run, old)
        except JobCommandError as e:
            # A run blocks a cloud's whole pool. Of a self-managed cluster, it blocks only its hosts.
            if old.plan and old.plan.of_pools:
                raise
            run.stuck = e.error


def resume_own_runs(run: JobRun) -> None:
    """Resume the runs that earlier runs of this job left unfinished."""
    action = run.named.job.action
    if isinstance(action, Apply):
        # Its command continues them, by the present inventory and within the job's limits.
        return
    names = own_runs(run) if action.makes_run else []
    if isinstance(action, Reboot):
        # Its command continues them. After a resume, it would reboot all hosts again.
        return
    not_closed = {each.name for each in replaced_runs(run)} if run.stuck else set()
    for name in names:
        if name not in not_closed:
            _resume_run(run, name)


def _resume_run(run: JobRun, name: str) -> None:
    """Resume the run called ``name``; raises JobCommandError if the job cannot continue without it."""
    action = run.named.job.action
    run.say(f"resuming unfinished run {name} of this job first")
    result = call(run, job_argv.resume(name, str(run.directory), action))
    record_changes(run, result)
    run.note(resumed=name)
    if not result.has_failed:
        return
    failed = set(result.data.get("failed") or ())
    if isinstance(action, Scale) and not run.relative_size and failed and failed <= set(run.record.failed_joins):
        # These hosts were rolled back, and the action takes others.
        return
    was_refused = not result.data.get("run")
    if was_refused and _close_own_run(run, name):
        return
    error = error_of(result, f"run {name} could not be finished")
    if was_refused:
        abandon = f"{history.abandon_hint(name)} --cluster {run.quoted_directory}"
        error.hint = f"{error.hint}; {abandon}" if error.hint else abandon
    if not isinstance(action, Repair):
        raise JobCommandError(error)
    run.stuck = error


def _close_own_run(run: JobRun, name: str) -> bool:
    """Close a run of this job whose resume was refused, if the job's size replaces it; return whether it is closed."""
    known = run.journals()
    for old in takeover.scaling_runs(run.named, run.jobs, known, known.unfinished()):
        if old.name == name and not run.relative_size:
            with suppress(JobCommandError):
                takeover.close(run, old)
    return name in run.record.closed


def roll_back_own_runs(run: JobRun, error: ScalerError) -> None:
    """Roll back the job's unfinished runs, newest first; a failure becomes the hint of ``error``."""
    for name in reversed(own_runs(run)):
        run.say(f"rolling back run {name}")
        try:
            result = call(run, job_argv.roll_back(name, str(run.directory)))
        except ScalerError as e:
            error.hint = f"run {name} was not rolled back: {e.message}"
            return
        if result.has_failed:
            error.hint = f"run {name} was not rolled back: {result.message}"
            return
        run.note(rolled_back=name)
