"""Run a job: check its time and guards, end unfinished runs, check the size of the change, then run it."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.timeouts import Exact
from scaler.errors import (
    AbortedError,
    BusyError,
    DiffersError,
    InputError,
    NotNowError,
    ScalerError,
    UnmetError,
)
from scaler.jobs import argv as job_argv
from scaler.jobs import history as job_history
from scaler.jobs.running import checks, earlier_runs, relative
from scaler.jobs.running.action import remaining_action, run_action
from scaler.jobs.running.calls import (
    JobCommandError,
    read_health,
)
from scaler.jobs.running.job_run import ForwardedInterrupts, JobRun
from scaler.model.durations import as_text
from scaler.model.findings import FindingKind, as_error, of_kind
from scaler.model.redaction.known import SECRETS

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from datetime import datetime
    from pathlib import Path

    from scaler.clients.clock import Clock
    from scaler.clients.local.scaler_process import Commands
    from scaler.jobs.history import JobRecord
    from scaler.jobs.model import NamedJob

# No retry after these: invalid input stays invalid, a difference stays, and an interrupted job must not start again.
_FINAL = {InputError.exit_code, DiffersError.exit_code, AbortedError.exit_code}


def begin(
    named: NamedJob,
    cluster: str,
    directory: Path,
    clock: Clock,
    commands: Commands,
    say: Callable[[str], None],
    *,
    due_at: datetime | None,
    jobs: Sequence[NamedJob],
) -> JobRun:
    """Write the record of a new run; one by hand has no ``due_at``. The caller must hold the job's lock."""
    now = clock.now()
    argv = job_argv.command(named.job.action, str(directory))
    action = shlex.join(map(SECRETS.hide, argv))
    record = job_history.new_record(cluster, named.name, action, now, scheduled=bool(due_at))
    job_history.write(record)
    deadline = clock.monotonic() + named.job.limit
    interrupts = ForwardedInterrupts(commands)
    return JobRun(named, cluster, directory, clock, commands, say, interrupts, record, deadline, due_at or now, jobs)


def run_job(run: JobRun, previous: Sequence[JobRecord]) -> None:
    """Run the job. Its result is in ``run.record``; no ScalerError is raised."""
    error: ScalerError | None = None
    with run.interrupts.listening():
        try:
            checks.must_be_due(run, previous)
            checks.check_guards(run)
            run.relative_size = relative.size_of(run.named.job.action, run.record, previous, run.journals)
            if run.relative_size:
                run.relative_size.must_be_idle(run.journals_error)
            _run_with_retries(run)
            if run.stuck and (earlier_runs.own_runs(run) or earlier_runs.replaced_runs(run)):
                error = run.stuck
        except ScalerError as e:
            error = e
        if not isinstance(error, NotNowError | BusyError | AbortedError) and not run.health_is_current:
            read_health(run)
    run.record = run.record.with_result(error or _error_of_findings(run), run.clock.now())
    run.note(health=run.health)


def _error_of_findings(run: JobRun) -> ScalerError | None:
    """Return the error for what the commands have left unmet; no retry or rollback would change that."""
    unmet = of_kind(run.record.findings, FindingKind.loss, FindingKind.unmet)
    return as_error(unmet, UnmetError) if unmet else None


def _try_once(run: JobRun) -> ScalerError | None:
    """End unfinished runs, check the change and make it. Return the error of a command; that of a guard is raised."""
    try:
        earlier_runs.close_replaced_runs(run)
        earlier_runs.resume_own_runs(run)
        run.forget_retried_findings()
        if run.relative_size and run.record.resumed and not run.has_acted:
            # The resumed run has applied the relative size.
            return None
        action = remaining_action(run)
        # After the first try, only the command can count what the job has changed already.
        if not run.has_acted or checks.blockers(run):
            checks.check_change(run, action)
        return run_action(run, action)
    except JobCommandError as e:
        return e.error
    except BusyError as e:
        return e


def _run_with_retries(run: JobRun) -> None:
    """Run the action, with retries if the job has any.

    If it still fails, roll back unfinished runs if the job says so.
    """
    error = _try_once(run)
    if isinstance(error, BusyError) and run.named.job.keeps_trying:
        raise error
    if error is not None:
        error = _retry(run, error)
    if error is None:
        return
    may_roll_back = not run.interrupts.signal_count and not isinstance(error, BusyError | AbortedError)
    if run.named.job.on_failure.then == "roll-back" and may_roll_back:
        earlier_runs.roll_back_own_runs(run, error)
    raise error


def _retry(run: JobRun, error: ScalerError) -> ScalerError | None:
    """Try again after ``error``, as often as the job allows; return the error that is left, if any."""
    on_failure = run.named.job.on_failure
    for _ in range(on_failure.retry):
        if error.exit_code in _FINAL or run.interrupts.signal_count or run.late:
            break
        run.say(f"{error.message}; retrying in {as_text(on_failure.after)}")
        if not _wait_for_retry(run, on_failure.after):
            break
        try:
            checks.must_be_due(run)
            checks.check_guards(run)
            next_error = _try_once(run)
        except AbortedError:
            raise
        except ScalerError as e:
            error.hint = f"not retried: {e.message}"
            break
        if next_error is None:
            return None
        # A busy cluster does not hide the reason for the retry.
        if not isinstance(next_error, BusyError):
            error = next_error
    return error


def _wait_for_retry(run: JobRun, seconds: float) -> bool:
    """Wait before a retry. Return False if there is no time for it, or if the job was interrupted."""
    if run.clock.monotonic() + seconds >= run.deadline:
        return False
    return wait_while(run.clock, lambda: not run.interrupts.signal_count, timeout=Exact(seconds), every=1.0)
