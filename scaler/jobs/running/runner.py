"""Run a job: check its time and guards, end unfinished runs, check the size of the change, then run it."""

from __future__ import annotations

import shlex
from contextlib import suppress
from datetime import timedelta
from typing import TYPE_CHECKING

from scaler.app.certs.listing import choose_hosts
from scaler.engine import history
from scaler.errors import (
    AbortedError,
    BusyError,
    DiffersError,
    GuardError,
    InputError,
    NotNowError,
    ScalerError,
    UnreachableError,
)
from scaler.gateways.clock import wait_while
from scaler.gateways.timeouts import Exact
from scaler.jobs import argv as job_argv
from scaler.jobs import certificates, due, limits, schedule
from scaler.jobs import guards as job_guards
from scaler.jobs import history as job_history
from scaler.jobs.actions import Apply, Certs, Reboot, Repair, SaveSnapshot, Scale, ShowStatus
from scaler.jobs.running import relative, shared_runs, takeover, unfinished
from scaler.jobs.running.calls import (
    ForwardedInterrupts,
    JobCommandError,
    JobRun,
    call,
    error_of,
    read_health,
    record_changes,
)
from scaler.model.certificates import CertificateList
from scaler.model.durations import as_text
from scaler.model.summaries import host_list, shown

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from datetime import datetime
    from pathlib import Path

    from scaler.engine.run_summary import Run
    from scaler.gateways.clock import Clock
    from scaler.gateways.local.scaler_process import CommandResult, Commands
    from scaler.jobs.actions import Action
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
    record = job_history.new_record(cluster, named.name, shlex.join(argv), now, scheduled=bool(due_at))
    job_history.write(record)
    deadline = clock.monotonic() + named.job.limit
    interrupts = ForwardedInterrupts(commands)
    return JobRun(named, cluster, directory, clock, commands, say, interrupts, record, deadline, due_at or now, jobs)


def work(run: JobRun, previous: Sequence[JobRecord]) -> None:
    """Run the job. Its result is in ``run.record``; no ScalerError is raised."""
    error: ScalerError | None = None
    with run.interrupts.listening():
        try:
            _must_be_due(run, previous)
            _check_guards(run)
            run.relative_size = relative.size_of(run.named.job.action, run.record, previous, run.journals)
            if run.relative_size:
                run.relative_size.must_be_idle(run.journals_error)
            _run_with_retries(run)
            error = run.stuck if run.stuck and (_own_runs(run) or _replaced_runs(run)) else None
        except ScalerError as e:
            error = e
        if not isinstance(error, NotNowError | BusyError | AbortedError) and not run.health_is_current:
            read_health(run)
    run.record = run.record.with_result(error, run.clock.now())
    run.note(health=run.health)


def _must_be_due(run: JobRun, previous: Sequence[JobRecord]) -> None:
    job, now = run.named.job, run.clock.now()
    if run.record.scheduled and not job.enabled:
        raise NotNowError("it is disabled", hint=f"remove its timer: scaler job install --cluster {_cluster(run)}")
    if why := due.why_skipped_date(run.named, run.due_at) or due.why_skipped_date(run.named, now):
        raise NotNowError(why)
    why = job_guards.outside_window(job.window, now, run.named.time_zone)
    if why:
        raise NotNowError(f"outside its window: {why}", hint="wait for it, or change the window in jobs.yaml")
    began = next((record.began for record in reversed(previous) if record.scheduled), None)
    delay = timedelta(seconds=job.random_delay)
    if run.record.scheduled and schedule.repeated(began, now, run.named.time_zone, delay):
        raise NotNowError(f"the clock of {run.named.time_zone} was set back to a time at which the job ran already")
    run.must_not_be_superseded()


def _cluster(run: JobRun) -> str:
    """Return the value of --cluster for a hint, which is also read in notifications."""
    return shlex.quote(str(run.directory))


def _own_runs(run: JobRun) -> list[str]:
    """Return the job's unfinished runs; raises GuardError if one from the cluster is not the job's change."""
    known = run.journals()
    # It may have tried to finish the change of another job.
    replaced = takeover.replaced_runs(run.named, run.jobs, known)
    inherited = {each.name for each in replaced if takeover.first_run(known, each).job != run.named.name}
    found = [each for each in known.unfinished() if each.job == run.named.name and each.name not in inherited]
    for each in found:
        if each.is_copy and each.plan and (why := shared_runs.why_foreign(run.named.job, each.plan)):
            raise GuardError(
                f"run {each.name} of another machine names this job, but {why}",
                hint=f"check it, and finish it by hand: scaler runs show {each.name} --cluster {_cluster(run)}",
            )
    return [each.name for each in found]


def _replaced_runs(run: JobRun) -> list[Run]:
    return takeover.replaced_runs(run.named, run.jobs, run.journals())


def _blockers(run: JobRun) -> list[unfinished.Blocker]:
    if not run.named.job.guards.no_unfinished:
        return []
    control_plane = run.inventory.control_plane if run.inventory else ()
    return unfinished.blockers(run.journals(), run.named.name, control_plane)


def _hosts_to_renew(run: JobRun) -> list[str]:
    """Return the hosts for a renewal that leaves out those of unfinished runs; empty for all, or another action."""
    action = run.named.job.action
    if not (isinstance(action, Certs) and action.renew and run.inventory):
        return []
    others, names = _blockers(run), [host.name for host in choose_hosts(run.inventory, ())]
    busy = {name: each.run.name for each in others for name in names if name in each.own}
    if len(busy) == len(names):
        unfinished.must_not_overlap(others, names, {}, _cluster(run))
    skipped = (f"{name}: certificates not renewed: run {other} is unfinished" for name, other in busy.items())
    run.note(later=(*run.record.later, *skipped))
    return [name for name in names if busy and name not in busy]


def _check_guards(run: JobRun) -> None:
    """Raise GuardError if an unfinished run blocks a host that the action names, or if an alert fires."""
    guards, action = run.named.job.guards, run.named.job.action
    if action.changes:
        unfinished.must_not_overlap(_blockers(run), getattr(action, "hosts", ()), {}, _cluster(run))
    job_guards.must_have_no_alert(guards)


def _close_replaced_runs(run: JobRun) -> None:
    """Close the unfinished runs whose size this job replaces."""
    if not isinstance(run.named.job.action, Scale):
        return
    if takeover.wait_for_earlier_job(run):
        _must_be_due(run, ())
        _check_guards(run)
    for old in reversed(_replaced_runs(run)):
        try:
            takeover.close(run, old)
        except JobCommandError as e:
            # A run blocks a cloud's whole pool. Of a self-managed cluster, it blocks only its hosts.
            if old.plan and old.plan.of_pools:
                raise
            run.stuck = e.error


def _close_own_run(run: JobRun, name: str) -> bool:
    """Close a run of this job whose resume was refused, if the job's size replaces it; return whether it is closed."""
    known = run.journals()
    for old in takeover.scaling_runs(run.named, run.jobs, known, known.unfinished()):
        if old.name == name and not run.relative_size:
            with suppress(JobCommandError):
                takeover.close(run, old)
    return name in run.record.closed


def _resume(run: JobRun) -> None:
    """Resume the runs that earlier runs of this job left unfinished."""
    action = run.named.job.action
    if isinstance(action, Apply):
        # Its command continues them, by the present inventory and within the job's limits.
        return
    names = _own_runs(run) if action.makes_run else []
    if isinstance(action, Reboot):
        # Its command continues them. After a resume, it would reboot all hosts again.
        return
    not_closed = {each.name for each in _replaced_runs(run)} if run.stuck else set()
    for name in (name for name in names if name not in not_closed):
        run.say(f"resuming unfinished run {name} of this job first")
        result = call(run, job_argv.resume(name, str(run.directory), action))
        record_changes(run, result)
        run.note(resumed=name)
        failed = set(result.data.get("failed") or ())
        if isinstance(action, Scale) and not run.relative_size and failed and failed <= set(run.record.failed_joins):
            # These hosts were rolled back, and the action takes others.
            continue
        if result.exit_code and not result.data.get("run") and _close_own_run(run, name):
            continue
        if result.exit_code:
            error = error_of(result, f"run {name} could not be finished")
            if not result.data.get("run"):
                error.hint = "; ".join(
                    filter(None, [error.hint, f"{history.abandon_hint(name)} --cluster {_cluster(run)}"])
                )
            if not isinstance(action, Repair):
                raise JobCommandError(error)
            run.stuck = error


def _check_change(run: JobRun, action: Action) -> None:
    """Raise GuardError if the change is too large, leaves too few Ready nodes, or an unfinished run blocks it.

    It is only planned if a guard needs that.
    """
    guards, others = run.named.job.guards, _blockers(run) if action.changes else []
    # The plan of apply reads every host, and its command checks the size of all rounds before the first one.
    checks_size = not isinstance(action, Apply) and (guards.max_change is not None or guards.min_ready is not None)
    if not checks_size and not others:
        return
    result = call(run, job_argv.plan(action, str(run.directory)))
    if result.exit_code:
        raise JobCommandError(error_of(result, "planning failed"))
    if hosts := job_guards.planned_hosts(result.data):
        unfinished.must_not_overlap(others, hosts, result.data["plan"], _cluster(run))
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


def _try_once(run: JobRun) -> ScalerError | None:
    """End unfinished runs, check the change and make it. Return the error of a command; that of a guard is raised."""
    try:
        _close_replaced_runs(run)
        _resume(run)
        if run.relative_size and run.record.resumed and not run.has_acted:
            # The resumed run has applied the relative size.
            return None
        action = _remaining_action(run)
        # After the first try, only the command can count what the job has changed already.
        if not run.has_acted or _blockers(run):
            _check_change(run, action)
        return _attempt(run, action)
    except JobCommandError as e:
        return e.error
    except BusyError as e:
        return e


def _run_with_retries(run: JobRun) -> None:
    """Run the action, with retries if the job has any.

    If it still fails, roll back unfinished runs if the job says so.
    """
    failure = run.named.job.on_failure
    tries = failure.retry
    error = _try_once(run)
    if isinstance(error, BusyError) and run.named.job.keeps_trying:
        raise error
    while (
        error is not None
        and tries
        and error.exit_code not in _FINAL
        and not run.interrupts.signal_count
        and not run.late
    ):
        tries -= 1
        run.say(f"{error.message}; retrying in {as_text(failure.after)}")
        if not _wait_for_retry(run, failure.after):
            break
        try:
            _must_be_due(run, ())
            _check_guards(run)
            next_error = _try_once(run)
        except AbortedError:
            raise
        except ScalerError as e:
            error.hint = f"not retried: {e.message}"
            break
        # A busy cluster does not hide the reason for the retry.
        if not isinstance(next_error, BusyError):
            error = next_error
    if error is None:
        return
    if (
        failure.then == "roll-back"
        and not run.interrupts.signal_count
        and not isinstance(error, BusyError | AbortedError)
    ):
        _roll_back(run, error)
    raise error


def _remaining_action(run: JobRun) -> Action:
    """Return the job's action; of a relative size, only the part that earlier tries have not applied."""
    size = run.relative_size
    if size is None or not (targets := size.targets()):
        return run.named.job.action
    result = call(run, job_argv.plan(size.by(0), str(run.directory)))
    if result.exit_code:
        raise JobCommandError(error_of(result, "cannot read the present size"))
    rest = size.rest(targets[0] - result.data["before"], run.record)
    run.say(f"an earlier try began to scale to {targets[0]}: continuing with {rest.size}")
    return rest


def _attempt(run: JobRun, action: Action) -> ScalerError | None:
    """Run the action once; return its error, or None if it succeeded."""
    argv = (*job_argv.command(action, str(run.directory)), *_hosts_to_renew(run))
    run.say(f"running {job_argv.for_people(argv)}")
    with limits.exported(run.named.job.guards, run.record, run.inherited_hosts, action):
        result = call(run, argv)
    run.has_acted = True
    run.late = result.late
    return _error_of_action(run, result)


def _error_of_action(run: JobRun, result: CommandResult) -> ScalerError | None:
    """Return the error in the result of the action, or None if it succeeded."""
    record_changes(run, result)
    action, data = run.named.job.action, result.data
    if isinstance(action, SaveSnapshot) and data.get("snapshot"):
        run.say(f"saved {data['snapshot']}")
    if isinstance(action, Apply) and action.check and "differs" in data:
        run.note(differs=tuple(data["differs"]))
    if isinstance(action, ShowStatus) and data:
        try:
            run.health, run.health_is_current = job_guards.health(data), True
        except ValueError as e:
            return ScalerError(f"cannot read cluster status: {e}")
    if run.interrupts.signal_count:
        return AbortedError(f"interrupted: {result.message or 'the command had ended'}")
    if result.late:
        return ScalerError(
            f"not done within its limit of {as_text(run.named.job.limit)}; it was stopped: {result.message}",
            hint="the job's next run resumes it",
        )
    if isinstance(action, Certs):
        return _error_of_certs(run, action, result)
    return error_of(result) if result.exit_code else None


def _error_of_certs(run: JobRun, action: Certs, result: CommandResult) -> ScalerError | None:
    """After a renewal, approve the kubelets' requests and list the certificates; return the first error of all."""
    changes = []
    if action.renew:
        changes = [result, call(run, job_argv.certs("approve", str(run.directory)))]
        record_changes(run, changes[-1])
        result = call(run, job_argv.certs("list", str(run.directory)))
    if failed := next((each for each in changes if each.exit_code), None):
        return error_of(failed)
    if not result.data or result.exit_code == UnreachableError.exit_code:
        return error_of(result)
    found = CertificateList.model_validate({key: result.data[key] for key in CertificateList.model_fields})
    if found.away:
        run.note(later=(*run.record.later, f"{shown(host_list(found.away))}: certificates not read"))
    return certificates.expiry_error(found, action.warn_days, _cluster(run))


def _roll_back(run: JobRun, error: ScalerError) -> None:
    for name in reversed(_own_runs(run)):
        run.say(f"rolling back run {name}")
        try:
            result = call(run, job_argv.roll_back(name, str(run.directory)))
        except ScalerError as e:
            error.hint = f"run {name} was not rolled back: {e.message}"
            return
        if result.exit_code:
            error.hint = f"run {name} was not rolled back: {result.message}"
            return
        run.note(rolled_back=name)


def _wait_for_retry(run: JobRun, seconds: float) -> bool:
    """Wait before a retry. Return False if there is no time for it, or if the job was interrupted."""
    if run.clock.monotonic() + seconds >= run.deadline:
        return False
    return wait_while(run.clock, lambda: not run.interrupts.signal_count, timeout=Exact(seconds), every=1.0)
