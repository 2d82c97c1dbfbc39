"""Run a job, and again while it finds the cluster busy: a size stays due until a later one supersedes it.

The first try waits for the lock, and is reported, so that somebody can free the cluster. The later ones share one
record. Each of them reads the jobs and the journals again, and checks the window and the guards.
"""

from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.timeouts import Exact, scaled
from scaler.errors import ScalerError
from scaler.jobs import argv, due
from scaler.jobs import history as job_history
from scaler.jobs.running import runner
from scaler.jobs.running.job_run import JobRun
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from datetime import datetime

    from scaler.jobs.history import JobRecord
    from scaler.jobs.results import Reporter
    from scaler.jobs.running.job_run import JobRun

# No try begins this close to the job's limit, or to its next time.
_MARGIN = timedelta(minutes=5)
_PAUSE = Exact(60)
_SECONDS = 60.0


def run_and_report(
    first: JobRun, previous: Sequence[JobRecord], read_again: Callable[[JobRun], None], reporter: Reporter
) -> JobRecord:
    """Run the job from its ``first`` try on, and return its last record; ``read_again`` updates each later try."""
    run = first
    # The record with which each later try begins.
    empty_record = first.record
    while True:
        runner.run_job(run, previous)
        write_reports(run)
        if not _has_another_try(run, first.record.began):
            return reporter.report(run.record)
        with run.interrupts.listening():
            if run is first or any(command.run for command in run.ran):
                empty_record = _report_delay(run, reporter)
            wait_while(run.clock, lambda: not first.interrupts.signal_count, timeout=_PAUSE, every=1.0)
            run = run.next_try(empty_record)
            read_again(run)
            run.note()


def _report_delay(run: JobRun, reporter: Reporter) -> JobRecord:
    """Report the busy try ``run``, and return a new record for the later tries."""
    record = run.record
    hint = f"the job keeps trying until a later size supersedes it; {record.hint}"
    run.say(f"{record.message}; {hint}")
    reporter.report(record.model_copy(update={"hint": hint}))
    return job_history.new_record(run.cluster, record.job, record.action, run.clock.now(), scheduled=record.scheduled)


def _has_another_try(run: JobRun, began: datetime) -> bool:
    """Return whether the job, which ``began`` then, has another try after ``run``."""
    job = run.named.job
    if not (job.keeps_trying and run.is_locked_out and run.record.result == "busy") or run.interrupts.signal_count:
        return False
    if run.relative_size and (run.relative_size.targets() or run.record.resumed):
        # Another try would apply the relative size again.
        return False
    end = began + timedelta(seconds=job.extra_wait or job.limit)
    if job.enabled and (next_time := next(due.times(run.named, began + _MARGIN), None)):
        end = min(end, next_time)
    return run.clock.now() + _MARGIN < end


def write_reports(run: JobRun) -> None:
    """Write the reports if the job wants them, and add them to its record. A failure does not fail the job."""
    if not run.named.job.report:
        return
    record = run.record
    for each in run.runs_since(record.began):
        path = job_history.directory(run.cluster, record.job) / f"{record.id}.{each.name}.html"
        try:
            why = run.commands.run(
                argv.report(each.name, str(run.directory), str(path)), seconds=scaled(_SECONDS)
            ).message
        except ScalerError as e:
            why = e.message
        if why:
            message = f"the report of run {each.name} was not written: {why}"
            fix = f"scaler runs show {each.name} --html {each.name}.html --cluster {run.quoted_directory}"
            run.add_findings(Finding.action("report-not-written", message, fix=fix))
        else:
            run.note(reports=(*run.record.reports, str(path)))
