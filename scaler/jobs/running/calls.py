"""Call scaler for a job: within the job's time limit, and once the cluster is free."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from scaler import errors
from scaler.clients.clock import wait_while
from scaler.clients.timeouts import Exact, scaled
from scaler.engine import lock
from scaler.errors import (
    AbortedError,
    BusyError,
    ConflictError,
    LockedError,
    ScalerError,
)
from scaler.jobs import argv as job_argv
from scaler.jobs import health
from scaler.jobs.history import CommandRecord
from scaler.model.durations import as_text
from scaler.model.findings import Finding, FindingKind
from scaler.workers.scale.standby import FAILED_JOINS

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.local.scaler_process import CommandResult
    from scaler.jobs.running.job_run import JobRun

# Seconds between attempts while another machine holds the cluster's lock: this machine cannot see when it is released.
LEASE_SECONDS = 15.0
STATUS_SECONDS = 120.0
_COMMITTING = {"scale", "add-node", "remove-node", "repair", "apply"}
_COMMITTING_ON_RUNS = {"resume", "rollback"}


class JobCommandError(Exception):
    """A command of the job has failed; unlike the refusal by a guard, that may be retried."""

    def __init__(self, error: ScalerError) -> None:
        super().__init__(error.message)
        self.error = error


def error_of(result: CommandResult, what: str = "") -> ScalerError:
    """Return the error of a command, as the class that has its exit code."""
    hint = result.error.hint
    message = f"{what}: {result.message}" if what else result.message
    return errors.error_class(result.exit_code)(message, hint=hint)


def call(run: JobRun, argv: Sequence[str]) -> CommandResult:
    """Run a command. If another run has locked the cluster, wait for it as long as the job allows."""
    if _needs_commit(run, argv):
        argv = (*argv, "--commit")
    targets = run.relative_size.targets() if run.relative_size else []
    while True:
        if run.interrupts.signal_count:
            raise AbortedError(f"stopped before scaler {argv[0]}")
        began = run.clock.monotonic()
        if began >= run.deadline:
            raise ScalerError(f"its limit of {as_text(run.named.job.limit)} was reached before scaler {argv[0]}")
        began_at = run.clock.now()
        result = run.commands.run(argv, seconds=run.deadline - began)
        took = run.clock.monotonic() - began
        name = str(result.data.get("run") or "")
        command = CommandRecord(
            argv=tuple(argv), exit_code=result.exit_code, seconds=round(took, 3), run=name, message=result.message
        )
        # A command can also lose the lock after it has applied a part of a relative size.
        if not _is_busy(run, argv, result) or (run.relative_size and run.relative_size.targets() != targets):
            # A command that was stopped or killed has no result that names its run.
            if result.has_failed and not name and (started := run.runs_since(began_at)):
                command = command.model_copy(update={"run": started[-1].name})
            run.lock_deadline = None
            run.is_locked_out = False
            run.ran.append(command)
            _record_findings(run, argv, result)
            return result
        _wait_for_lock(run, command, result.error.hint)
        run.must_not_be_superseded()


def _record_findings(run: JobRun, argv: Sequence[str], result: CommandResult) -> None:
    if "--plan" in argv and not result.has_failed:
        # They apply only if the plan runs, and then its command has them too.
        run.note()
        return
    changed_hosts = {name for key in run.record.hosts_by_change for name in result.data.get(key) or ()}
    # This command knows the present state of the hosts that it has changed.
    earlier = [each for each in run.record.findings if each.subject not in changed_hosts]
    run.set_findings([*earlier, *result.findings])
    if not result.has_failed:
        return
    has_changed = result.data.get("changed")
    not_done = {*(result.data.get("failed") or ()), *(result.data.get("left") or ())}
    # No other try returns to the work that has succeeded, so what that has left open stays open.
    run.retried_findings.update(each for each in result.findings if not has_changed or each.subject in not_done)


def _needs_commit(run: JobRun, argv: Sequence[str]) -> bool:
    """Return whether the job commits the inventory, and the command can change that."""
    job = run.named.job
    changes_inventory = argv[1] in _COMMITTING_ON_RUNS if argv[0] == "runs" else argv[0] in _COMMITTING
    return job.commit and job.action.makes_run and changes_inventory


def _is_busy(run: JobRun, argv: Sequence[str], result: CommandResult) -> bool:
    """Return whether another run has kept the command out, or a cloud that is still changing the pool."""
    if result.exit_code == ConflictError.exit_code:
        # A conflict during a run means that somebody has set another size, which is not to be overwritten.
        return run.named.job.keeps_trying and argv[0] != "runs" and not result.data.get("run")
    return result.exit_code == LockedError.exit_code


def _wait_for_lock(run: JobRun, refused: CommandRecord, hint: str) -> None:
    now, seconds = run.clock.monotonic(), run.named.job.wait_lock
    if run.lock_deadline is None:
        run.lock_deadline = now + seconds
        run.say(f"waiting at most {as_text(seconds)}: {refused.message}")
    if now >= run.lock_deadline:
        run.ran.append(refused)
        run.lock_deadline = None
        run.is_locked_out = True
        raise BusyError(
            f"the cluster was busy for more than {as_text(seconds)}: {refused.message}",
            hint=hint,
        )
    held_locally = lock.inspect(run.cluster) is not None
    wait_while(
        run.clock,
        lambda: not run.interrupts.signal_count and (not held_locally or lock.inspect(run.cluster) is not None),
        timeout=Exact(min(LEASE_SECONDS, run.lock_deadline - now)),
        every=1.0,
    )


def record_changes(run: JobRun, result: CommandResult) -> None:
    """Record what a command changed."""
    data = result.data
    hosts: dict[str, tuple[str, ...]] = {}
    for key, earlier in run.record.hosts_by_change.items():
        hosts[key] = tuple(dict.fromkeys((*earlier, *(data.get(key) or ()))))
    failed_joins = (data.get("measures") or {}).get(FAILED_JOINS, ())
    failed = dict.fromkeys((*run.record.failed_joins, *failed_joins))
    hosts["failed_joins"] = tuple(name for name in failed if name not in hosts["added"])
    run.note(**hosts, changed=run.record.changed or bool(data.get("changed")))


def read_health(run: JobRun) -> None:
    """Read the status of the cluster. An unhealthy cluster is no failure of the job."""
    try:
        result = run.commands.run(job_argv.status(str(run.directory)), seconds=scaled(STATUS_SECONDS))
        run.health, run.health_is_current = health.of_status(result.data), True
    except (ScalerError, ValueError) as e:
        run.add_findings(Finding.note("status-not-read", f"cannot read cluster status: {e}"))
        return
    run.add_findings(*map(_as_unrelated, result.findings))


def _as_unrelated(finding: Finding) -> Finding:
    """Return a finding about the cluster as one that does not fail the job."""
    return finding if finding.kind is FindingKind.note else replace(finding, kind=FindingKind.action)
