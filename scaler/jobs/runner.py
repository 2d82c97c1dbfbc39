"""Run a job: check its window and guards, resume its own incomplete runs, check the size of the change, then run it."""

from __future__ import annotations

import os
import shlex
from dataclasses import dataclass, field
from datetime import timedelta
from typing import TYPE_CHECKING

from scaler import errors
from scaler.app.certs.listing import choose_hosts
from scaler.engine import history, lock
from scaler.engine.interrupts import Interrupts
from scaler.errors import (
    AbortedError,
    BusyError,
    GuardError,
    InputError,
    LockedError,
    NotNowError,
    ScalerError,
    UnreachableError,
)
from scaler.gateways.clock import wait_while
from scaler.gateways.local.process import ProcessError
from scaler.gateways.local.process import run as run_program
from scaler.gateways.timeouts import Exact, scaled
from scaler.jobs import argv as job_argv
from scaler.jobs import certificates, limits, relative, schedule, shared_runs, unfinished
from scaler.jobs import guards as job_guards
from scaler.jobs import history as job_history
from scaler.jobs.actions import Certs, Reboot, Repair, SaveSnapshot, Scale, ShowStatus
from scaler.jobs.history import CommandRecord, JobRecord, Totals
from scaler.model.certificates import CertificateList
from scaler.model.durations import as_text
from scaler.model.summaries import host_list, shown
from scaler.plan.standby import FAILED_JOINS

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from pathlib import Path

    from scaler.gateways.clock import Clock
    from scaler.gateways.local.scaler_process import CommandResult, Commands
    from scaler.jobs.actions import Action
    from scaler.jobs.history import Health, Result
    from scaler.jobs.model import NamedJob
    from scaler.model.inventory import Cluster

# Seconds between attempts while another machine holds the cluster's lock: this machine cannot see when it is released.
LEASE_SECONDS = 15.0
STATUS_SECONDS = 120.0
# No retry after these: invalid input stays invalid, and an interrupted job must not start again.
_FINAL = {InputError.exit_code, AbortedError.exit_code}
_RESULTS: tuple[tuple[type[ScalerError], Result], ...] = (
    (GuardError, "refused"),
    (NotNowError, "skipped"),
    (BusyError, "busy"),
    (AbortedError, "aborted"),
)
_COMMITTING = {"scale", "add-node", "remove-node", "repair", "runs"}


class ForwardedInterrupts(Interrupts):
    """Passes signals on to the running command: the first one stops it cleanly, the second one aborts it."""

    def __init__(self, commands: Commands) -> None:
        super().__init__()
        self._commands = commands

    def on_signal(self) -> None:
        """Handle one signal."""
        self.count += 1
        self._commands.stop()


@dataclass
class JobRun:
    """A run of a job that is in progress."""

    named: NamedJob
    cluster: str
    directory: Path
    clock: Clock
    commands: Commands
    say: Callable[[str], None]
    interrupts: Interrupts
    record: JobRecord
    deadline: float
    lock_deadline: float | None = None
    ran: list[CommandRecord] = field(default_factory=list)
    health: Health | None = None
    health_is_current: bool = False
    late: bool = False
    inventory: Cluster | None = None
    # Why an earlier run of a repair is still unfinished; other workers are repaired all the same.
    stuck: ScalerError | None = None
    relative_size: relative.RelativeSize | None = None

    def note(self, **fields: object) -> None:
        """Save the current state in the record, so that it is known even if the process is killed."""
        self.record = self.record.model_copy(update={**fields, "ran": tuple(self.ran)})
        job_history.write(self.record)


def begin(
    named: NamedJob,
    cluster: str,
    directory: Path,
    clock: Clock,
    commands: Commands,
    say: Callable[[str], None],
    *,
    scheduled: bool,
    last: JobRecord | None,
) -> JobRun:
    """Write the record of a new run. The caller must hold the job's lock."""
    now = clock.now()
    argv = job_argv.command(named.job.action, str(directory))
    totals = last.totals if last else Totals()
    record = JobRecord(
        id=job_history.new_id(now),
        job=named.name,
        cluster=cluster,
        action=shlex.join(argv),
        began=now,
        scheduled=scheduled,
        pid=os.getpid(),
        last_success=last.last_success if last else None,
        totals=totals.model_copy(update={"runs": totals.runs + 1}),
    )
    job_history.write(record)
    deadline = clock.monotonic() + named.job.limit
    return JobRun(named, cluster, directory, clock, commands, say, ForwardedInterrupts(commands), record, deadline)


def work(run: JobRun, previous: Sequence[JobRecord], journals_error: ScalerError | None = None) -> None:
    """Run the job. Its result is in ``run.record``; no ScalerError is raised."""
    error: ScalerError | None = None
    with run.interrupts.listening():
        try:
            _must_be_due(run, previous)
            _check_guards(run)
            run.relative_size = relative.size_of(run.named.job.action, run.record, previous)
            if run.relative_size:
                run.relative_size.must_be_idle(journals_error)
            _resume(run)
            # The resumed run has applied a relative size.
            if not (run.relative_size and run.record.resumed):
                action = _remaining_action(run)
                _check_change(run, action)
                _run_action(run, action)
            error = run.stuck if run.stuck and _own_runs(run) else None
        except ScalerError as e:
            error = e
        if not isinstance(error, NotNowError | BusyError | AbortedError) and not run.health_is_current:
            _read_health(run)
    _finish(run, error)


def _must_be_due(run: JobRun, previous: Sequence[JobRecord]) -> None:
    job, now = run.named.job, run.clock.now()
    why = job_guards.outside_window(job.window, now, run.named.time_zone)
    if why:
        raise NotNowError(f"outside its window: {why}", hint="wait for it, or change the window in jobs.yaml")
    began = next((record.began for record in reversed(previous) if record.scheduled), None)
    delay = timedelta(seconds=job.random_delay)
    if run.record.scheduled and schedule.repeated(began, now, run.named.time_zone, delay):
        raise NotNowError(f"the clock of {run.named.time_zone} was set back to a time at which the job ran already")


def _cluster(run: JobRun) -> str:
    """Return the value of --cluster for a hint, which is also read in notifications."""
    return shlex.quote(str(run.directory))


def _own_runs(run: JobRun) -> list[str]:
    """Return the job's unfinished runs; raises GuardError if one from the cluster is not the job's change."""
    found = [each for each in history.unfinished(history.runs(run.cluster)) if each.job == run.named.name]
    for each in found:
        if each.is_copy and each.plan and (why := shared_runs.why_foreign(run.named.job, each.plan)):
            raise GuardError(
                f"run {each.name} of another machine names this job, but {why}",
                hint=f"check it, and finish it by hand: scaler runs show {each.name} --cluster {_cluster(run)}",
            )
    return [each.name for each in found]


def _blockers(run: JobRun) -> list[unfinished.Blocker]:
    control_plane = run.inventory.control_plane if run.inventory else ()
    return unfinished.blockers(run.cluster, run.named.name, control_plane) if run.named.job.guards.no_unfinished else []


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
    if not guards.no_alert:
        return
    name = guards.no_alert[0]
    try:
        result = run_program(guards.no_alert, timeout=Exact(guards.alert_timeout), check=False)
    except ProcessError as e:
        raise GuardError(f"cannot read whether an alert fires: {e.message}", hint="see guards.no_alert") from e
    if result.status != 0:
        lines = (result.out.strip() or result.err.strip() or f"{name} exited with {result.status}").splitlines()
        raise GuardError(f"an alert fires: {lines[0]}", hint=f"the job runs again once {name} exits with 0")


def _resume(run: JobRun) -> None:
    """Resume the runs that earlier runs of this job left incomplete."""
    action = run.named.job.action
    names = _own_runs(run) if action.makes_run else []
    if isinstance(action, Reboot):
        # Its command continues them. After a resume, it would reboot all hosts again.
        return
    for name in names:
        run.say(f"resuming incomplete run {name} of this job first")
        result = _call(run, job_argv.resume(name, str(run.directory), action))
        _record_changes(run, result)
        run.note(resumed=name)
        failed = set(result.data.get("failed") or ())
        if isinstance(action, Scale) and not run.relative_size and failed and failed <= set(run.record.failed_joins):
            # These hosts were rolled back, and the action takes others.
            continue
        if result.exit_code:
            error = _error(result, f"run {name} could not be finished")
            if not result.data.get("run"):
                error.hint = "; ".join(
                    filter(None, [error.hint, f"{history.abandon_hint(name)} --cluster {_cluster(run)}"])
                )
            if not isinstance(action, Repair):
                raise error
            run.stuck = error


def _check_change(run: JobRun, action: Action) -> None:
    """Raise GuardError if the change is too large, leaves too few Ready nodes, or an unfinished run blocks it.

    It is only planned if a guard needs that.
    """
    guards, others = run.named.job.guards, _blockers(run) if action.changes else []
    if guards.max_change is None and guards.min_ready is None and not others:
        return
    result = _call(run, job_argv.plan(action, str(run.directory)))
    if result.exit_code:
        raise _error(result, "planning failed")
    if hosts := job_guards.planned_hosts(result.data):
        unfinished.must_not_overlap(others, hosts, result.data["plan"], _cluster(run))
    planned = job_guards.planned_change(result.data)
    why = job_guards.exceeds_max_change(guards, planned)
    if not why and guards.min_ready is not None:
        _read_health(run)
        run.health_is_current = False
        why = job_guards.below_min_ready(guards, planned, run.health)
    if why:
        raise GuardError(why, hint=f"see scaler {shlex.join(job_argv.plan(action, str(run.directory))[:-2])}")


def _run_action(run: JobRun, action: Action) -> None:
    """Run the action, with retries if the job has any.

    If it still fails, roll back incomplete runs if the job says so.
    """
    failure = run.named.job.on_failure
    tries = failure.retry
    error = _attempt(run, action)
    while error is not None and tries and error.exit_code not in _FINAL and not run.interrupts.count and not run.late:
        tries -= 1
        run.say(f"{error.message}; retrying in {as_text(failure.after)}")
        if not _wait_for_retry(run, failure.after):
            break
        try:
            _must_be_due(run, ())
            _check_guards(run)
            _resume(run)
            action = _remaining_action(run)
            if _blockers(run):
                _check_change(run, action)
        except ScalerError as e:
            error.hint = f"not retried: {e.message}"
            break
        error = _attempt(run, action)
    if error is None:
        return
    if failure.then == "roll-back" and not run.interrupts.count:
        _roll_back(run, error)
    raise error


def _remaining_action(run: JobRun) -> Action:
    """Return the job's action; of a relative size, only the part that earlier tries have not applied."""
    size = run.relative_size
    if size is None or not (targets := size.targets()):
        return run.named.job.action
    result = _call(run, job_argv.plan(size.by(0), str(run.directory)))
    if result.exit_code:
        raise _error(result, "cannot read the present size")
    rest = size.rest(targets[0] - result.data["before"], run.record)
    run.say(f"an earlier try began to scale to {targets[0]}: continuing with {rest.size}")
    return rest


def _attempt(run: JobRun, action: Action) -> ScalerError | None:
    """Run the action once; return its error, or None if it succeeded."""
    argv = (*job_argv.command(action, str(run.directory)), *_hosts_to_renew(run))
    with limits.exported(run.named.job.guards, run.record):
        result = _call(run, argv)
    run.late = result.late
    return _error_of_action(run, result)


def _error_of_action(run: JobRun, result: CommandResult) -> ScalerError | None:
    """Return the error in the result of the action, or None if it succeeded."""
    _record_changes(run, result)
    action, data = run.named.job.action, result.data
    if isinstance(action, SaveSnapshot) and data.get("snapshot"):
        run.say(f"saved {data['snapshot']}")
    if isinstance(action, ShowStatus) and data:
        try:
            run.health, run.health_is_current = job_guards.health(data), True
        except ValueError as e:
            return ScalerError(f"cannot read cluster status: {e}")
    if run.interrupts.count:
        return AbortedError(f"interrupted: {result.message or 'the command had ended'}")
    if result.late:
        return ScalerError(
            f"not done within its limit of {as_text(run.named.job.limit)}; it was stopped: {result.message}",
            hint="the job's next run resumes it",
        )
    if isinstance(action, Certs):
        return _error_of_certs(run, action, result)
    return _error(result) if result.exit_code else None


def _error_of_certs(run: JobRun, action: Certs, result: CommandResult) -> ScalerError | None:
    """After a renewal, approve the kubelets' requests and list the certificates; return the first error of all."""
    changes = []
    if action.renew:
        changes = [result, _call(run, job_argv.certs("approve", str(run.directory)))]
        _record_changes(run, changes[-1])
        result = _call(run, job_argv.certs("list", str(run.directory)))
    if failed := next((each for each in changes if each.exit_code), None):
        return _error(failed)
    if not result.data or result.exit_code == UnreachableError.exit_code:
        return _error(result)
    found = CertificateList.model_validate({key: result.data[key] for key in CertificateList.model_fields})
    if found.away:
        run.note(later=(*run.record.later, f"{shown(host_list(found.away))}: certificates not read"))
    return certificates.expiry_error(found, action.warn_days, _cluster(run))


def _error(result: CommandResult, what: str = "") -> ScalerError:
    """Return the error of a command, as the class that has its exit code."""
    hint = result.error.hint
    message = f"{what}: {result.message}" if what else result.message
    return errors.error_class(result.exit_code)(message, hint=hint)


def _roll_back(run: JobRun, error: ScalerError) -> None:
    for name in reversed(_own_runs(run)):
        run.say(f"rolling back run {name}")
        try:
            result = _call(run, job_argv.roll_back(name, str(run.directory)))
        except ScalerError as e:
            error.hint = f"run {name} was not rolled back: {e.message}"
            return
        if result.exit_code:
            error.hint = f"run {name} was not rolled back: {result.message}"
            return
        run.note(rolled_back=name)


def _call(run: JobRun, argv: Sequence[str]) -> CommandResult:
    """Run a command. If another run has locked the cluster, wait for it as long as the job allows."""
    if run.named.job.commit and argv[0] in _COMMITTING:
        argv = (*argv, "--commit")
    targets = run.relative_size.targets() if run.relative_size else []
    while True:
        if run.interrupts.count:
            raise AbortedError(f"stopped before scaler {argv[0]}")
        began = run.clock.monotonic()
        if began >= run.deadline:
            raise ScalerError(f"its limit of {as_text(run.named.job.limit)} was reached before scaler {argv[0]}")
        result = run.commands.run(argv, seconds=run.deadline - began)
        took = run.clock.monotonic() - began
        name = str(result.data.get("run") or "")
        command = CommandRecord(
            argv=tuple(argv), exit_code=result.exit_code, seconds=round(took, 3), run=name, message=result.message
        )
        # A command can also lose the lock after it has applied a part of a relative size.
        if result.exit_code != LockedError.exit_code or (run.relative_size and run.relative_size.targets() != targets):
            run.lock_deadline = None
            run.ran.append(command)
            run.note(later=tuple(dict.fromkeys((*run.record.later, *result.later))))
            return result
        _wait_for_lock(run, command)


def _wait_for_lock(run: JobRun, refused: CommandRecord) -> None:
    now, seconds = run.clock.monotonic(), run.named.job.wait_lock
    if run.lock_deadline is None:
        run.lock_deadline = now + seconds
        run.say(f"waiting at most {as_text(seconds)}: {refused.message}")
    if now >= run.lock_deadline:
        run.ran.append(refused)
        raise BusyError(
            f"the cluster was still locked after {as_text(seconds)}: {refused.message}",
            hint="nothing was changed; the job's next run tries again",
        )
    held_locally = lock.inspect(run.cluster) is not None
    wait_while(
        run.clock,
        lambda: not run.interrupts.count and (not held_locally or lock.inspect(run.cluster) is not None),
        timeout=Exact(min(LEASE_SECONDS, run.lock_deadline - now)),
        every=1.0,
    )


def _wait_for_retry(run: JobRun, seconds: float) -> bool:
    """Wait before a retry. Return False if there is no time for it, or if the job was interrupted."""
    if run.clock.monotonic() + seconds >= run.deadline:
        return False
    return wait_while(run.clock, lambda: not run.interrupts.count, timeout=Exact(seconds), every=1.0)


def _record_changes(run: JobRun, result: CommandResult) -> None:
    """Record what a command changed."""
    data = result.data
    keys = ("added", "removed", "rebooted")
    hosts = {key: tuple(dict.fromkeys((*getattr(run.record, key), *(data.get(key) or ())))) for key in keys}
    failed_joins = (data.get("measures") or {}).get(FAILED_JOINS, ())
    failed = dict.fromkeys((*run.record.failed_joins, *failed_joins))
    hosts["failed_joins"] = tuple(name for name in failed if name not in hosts["added"])
    run.note(**hosts, changed=run.record.changed or bool(data.get("changed")))


def _read_health(run: JobRun) -> None:
    """Read the status of the cluster. An unhealthy cluster is no failure of the job."""
    try:
        result = run.commands.run(job_argv.status(str(run.directory)), seconds=scaled(STATUS_SECONDS))
        run.health, run.health_is_current = job_guards.health(result.data), True
    except (ScalerError, ValueError) as e:
        run.say(f"cannot read cluster status: {e}")


def _finish(run: JobRun, error: ScalerError | None) -> None:
    result = next((name for kind, name in _RESULTS if isinstance(error, kind)), "failed") if error else "done"
    now, record = run.clock.now(), run.record
    bad = result not in {"done", "skipped"}
    totals = record.totals.model_copy(
        update={
            "changes": record.totals.changes + len(record.added) + len(record.removed),
            "failures": record.totals.failures + bad,
        }
    )
    run.note(
        ended=now,
        result=result,
        exit_code=error.exit_code if error else 0,
        message=error.message if error else "",
        hint=error.hint if error else "",
        health=run.health,
        totals=totals,
        last_success=now if result == "done" else record.last_success,
    )
