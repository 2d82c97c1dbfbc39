"""Check whether a job may run now, and whether its guards allow its change."""

from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING

from scaler.errors import (
    GuardError,
    NotNowError,
)
from scaler.jobs import argv as job_argv
from scaler.jobs import due
from scaler.jobs import guards as job_guards
from scaler.jobs.actions import Apply
from scaler.jobs.running import unfinished
from scaler.jobs.running.calls import (
    JobCommandError,
    call,
    error_of,
    read_health,
)
from scaler.jobs.schedule import time_zones

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.jobs.actions import Action
    from scaler.jobs.history import JobRecord
    from scaler.jobs.running.job_run import JobRun


def must_be_due(run: JobRun, previous: Sequence[JobRecord] = ()) -> None:
    """Raise NotNowError if the job must not run now; ``previous`` are its earlier records."""
    job, now = run.named.job, run.clock.now()
    if run.record.scheduled and not job.enabled:
        raise NotNowError(
            "it is disabled", hint=f"remove its timer: scaler job install --cluster {run.quoted_directory}"
        )
    if why := due.why_skipped_date(run.named, run.due_at) or due.why_skipped_date(run.named, now):
        raise NotNowError(why)
    why = job_guards.outside_window(job.window, now, run.named.time_zone)
    if why:
        raise NotNowError(f"outside its window: {why}", hint="wait for it, or change the window in jobs.yaml")
    began = next((record.began for record in reversed(previous) if record.scheduled), None)
    delay = timedelta(seconds=job.random_delay)
    if run.record.scheduled and time_zones.is_repeated_time(began, now, run.named.time_zone, delay):
        raise NotNowError(f"the clock of {run.named.time_zone} was set back to a time at which the job ran already")
    run.must_not_be_superseded()


def check_guards(run: JobRun) -> None:
    """Raise GuardError if a right is missing, an unfinished run blocks a host of the action, or an alert fires."""
    if run.rights_error:
        raise run.rights_error
    guards, action = run.named.job.guards, run.named.job.action
    if action.changes:
        unfinished.must_not_overlap(blockers(run), action.named_hosts, {}, run.quoted_directory)
    job_guards.must_have_no_alert(guards)


def check_change(run: JobRun, action: Action) -> None:
    """Raise GuardError if the change is too large, leaves too few Ready nodes, or an unfinished run blocks it.

    It is only planned if a guard needs that.
    """
    guards = run.named.job.guards
    others = blockers(run) if action.changes else []
    # The plan of apply reads every host, and its command checks the size of all rounds before the first one.
    checks_size = not isinstance(action, Apply) and (guards.max_change is not None or guards.min_ready is not None)
    if not checks_size and not others:
        return
    result = call(run, job_argv.plan(action, str(run.directory)))
    if result.exit_code:
        raise JobCommandError(error_of(result, "planning failed"))
    if hosts := job_guards.planned_hosts(result.data):
        unfinished.must_not_overlap(others, hosts, result.data["plan"], run.quoted_directory)
    if not checks_size:
        return
    planned = job_guards.planned_change(result.data)
    why = job_guards.exceeds_max_change(guards, planned)
    if not why and guards.min_ready is not None:
        read_health(run)
        run.health_is_current = False
        why = job_guards.below_min_ready(guards, planned, run.health)
    if why:
        raise GuardError(why, hint=f"see {job_argv.for_people(job_argv.plan(action, str(run.directory)))}")


def blockers(run: JobRun) -> list[unfinished.Blocker]:
    """Return the unfinished runs of others that may block the job."""
    return unfinished.blockers(run.journals(), run.named, run.inventory)
