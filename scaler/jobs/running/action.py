"""Run the command of a job's action, and judge its result."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import (
    AbortedError,
    PartialError,
    ScalerError,
    UnreachableError,
)
from scaler.jobs import argv as job_argv
from scaler.jobs import certificates, health, limits
from scaler.jobs.actions import Apply, Certs, SaveSnapshot, ShowStatus
from scaler.jobs.running import checks, unfinished
from scaler.jobs.running.calls import (
    JobCommandError,
    call,
    error_of,
    record_changes,
)
from scaler.maintenance.certs.listing import choose_hosts
from scaler.model.certificates import CertificateList
from scaler.model.durations import as_text
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from scaler.clients.local.scaler_process import CommandResult
    from scaler.jobs.actions import Action
    from scaler.jobs.running.job_run import JobRun


def remaining_action(run: JobRun) -> Action:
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


def run_action(run: JobRun, action: Action) -> ScalerError | None:
    """Run the action once; return its error, or None if it succeeded."""
    argv = (*job_argv.command(action, str(run.directory)), *_hosts_to_renew(run))
    run.say(f"running {job_argv.for_people(argv)}")
    with limits.exported(run.named.job.guards, run.record, run.inherited_hosts, action):
        result = call(run, argv)
    run.has_acted = True
    run.late = result.late
    return _error_of_action(run, result)


def _hosts_to_renew(run: JobRun) -> list[str]:
    """Return the hosts for a renewal that leaves out those of unfinished runs; empty for all, or another action."""
    action = run.named.job.action
    if not (isinstance(action, Certs) and action.renew and run.inventory):
        return []
    others = checks.blockers(run)
    names = [host.name for host in choose_hosts(run.inventory, ())]
    # The name of the unfinished run, by host.
    busy: dict[str, str] = {}
    for blocker in others:
        busy |= {name: blocker.run.name for name in names if name in blocker.own}
    if not busy:
        return []
    if len(busy) == len(names):
        unfinished.must_not_overlap(others, names, {}, run.quoted_directory)
    for name, other in busy.items():
        message = f"certificates not renewed: run {other} is unfinished"
        fix = f"scaler runs resume {other} --cluster {run.quoted_directory}"
        run.add_findings(Finding.unmet("renewal-blocked", message, fix=fix, subject=name))
    return [name for name in names if name not in busy]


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
            run.health, run.health_is_current = health.of_status(data), True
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
    return error_of(result) if result.has_failed else None


def _error_of_certs(run: JobRun, action: Certs, result: CommandResult) -> ScalerError | None:
    """After a renewal, approve the kubelets' requests and list the certificates; return the first error of all."""
    changes = []
    if action.renew:
        changes = [result, call(run, job_argv.certs("approve", str(run.directory)))]
        record_changes(run, changes[-1])
        result = call(run, job_argv.certs("list", str(run.directory)))
    if failed := next((each for each in changes if each.has_failed), None):
        return error_of(failed)
    if not result.data or result.exit_code == UnreachableError.exit_code:
        return error_of(result)
    found = CertificateList.model_validate({key: result.data[key] for key in CertificateList.model_fields})
    if expiry := certificates.expiry_error(found, action.warn_days, run.quoted_directory):
        return expiry
    return error_of(result) if result.exit_code == PartialError.exit_code and result.has_failed else None
