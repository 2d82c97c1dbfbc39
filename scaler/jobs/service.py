"""Read the jobs of a cluster and run them, with notifications and metrics after each run."""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING, NamedTuple

from scaler import errors
from scaler.app.inventories import directory_of
from scaler.app.session import any_opened, read_any
from scaler.errors import InputError, ScalerError
from scaler.gateways.local.files import write_atomically
from scaler.jobs import config_file, messages, notify, reports, runner, schedule
from scaler.jobs import history as job_history
from scaler.jobs import metrics as job_metrics
from scaler.model.clouds import BINARY, CloudCluster

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from datetime import datetime
    from pathlib import Path

    from scaler.gateways.clock import Clock
    from scaler.gateways.local.scaler_process import Commands
    from scaler.jobs.history import JobRecord
    from scaler.jobs.model import Jobs, NamedJob
    from scaler.jobs.targets import Target
    from scaler.model.inventory import Cluster


class ClusterJobs(NamedTuple):
    """A cluster's jobs, its name, and the directory of its inventory; ``given`` is how the user named the cluster."""

    cluster: str
    directory: Path
    jobs: Jobs
    given: str = ""
    installer_directory: Path | None = None
    # Where a renewal replaces files.
    credential_directories: tuple[Path, ...] = ()
    inventory: Cluster | CloudCluster | None = None

    @property
    def path(self) -> Path:
        """Return the path of the file with the jobs."""
        return config_file.find(self.directory) or self.directory / config_file.FILE

    def find(self, name: str) -> NamedJob:
        """Return the job called ``name``."""
        found = next((each for each in self.jobs.named() if each.name == name), None)
        if found is None:
            known = ", ".join(self.jobs.jobs) or "none"
            raise InputError(f"{self.path} has no job {name}", hint=f"it has: {known}")
        return found


def read(cluster: str) -> ClusterJobs:
    """Read the jobs of ``cluster``. Raise InputError with all errors of the file."""
    directory = directory_of(cluster)
    found = read_any(cluster)
    kind = found.settings.kind if isinstance(found, CloudCluster) else BINARY
    edited = None if isinstance(found, CloudCluster) else found.settings.installer_inventory
    jobs = config_file.read(directory, found.name, kind)
    own = (
        () if isinstance(found, CloudCluster) else (found.settings.admin_kubeconfig, found.settings.pki_dir / "ca.crt")
    )
    places = tuple(dict.fromkeys(path.resolve().parent for path in own if path.parent.is_dir()))
    return ClusterJobs(found.name, directory, jobs, cluster, edited.resolve().parent if edited else None, places, found)


def expressions(known: ClusterJobs, named: NamedJob) -> tuple[str, ...]:
    """Return the job's schedule as systemd calendar expressions. Raise InputError if systemd does not accept it."""
    try:
        calendars = schedule.calendar(named.job.schedule)
        schedule.check(named.job.schedule, calendars)
    except InputError as e:
        raise InputError(f"{known.path}: jobs.{named.name}: {e.message}", hint=e.hint) from e
    return schedule.in_zone(calendars, named.time_zone)


def timer(known: ClusterJobs, named: NamedJob, now: datetime) -> tuple[str, ...]:
    """Return the calendar expressions of the job's timer: its schedule, and replacements for skipped times."""
    expressions(known, named)
    return _timers([named], now, schedule.YEARS)[named.name]


def _timers(jobs: Sequence[NamedJob], now: datetime, years: int = 1) -> dict[str, tuple[str, ...]]:
    plain = {named.name: schedule.calendar(named.job.schedule) for named in jobs}
    in_utc = schedule.in_zone((each for calendar in plain.values() for each in calendar), "UTC")
    all_after = cache(lambda after: schedule.elapses(in_utc, after))

    def following(expression: str, after: datetime) -> datetime | None:
        return next(iter(all_after(after)[expression]), None)

    timers = {named.name: schedule.in_zone(plain[named.name], named.time_zone) for named in jobs}
    for named in (each for each in jobs if each.job.missed != "skip"):
        timers[named.name] += schedule.caught_up(plain[named.name], named.time_zone, now, following, years)
    return timers


def next_times(known: ClusterJobs, named: NamedJob, now: datetime, count: int) -> list[datetime]:
    """Return the job's next times."""
    return next_times_of(known, [named], now, count)[named.name]


def next_times_of(known: ClusterJobs, jobs: Sequence[NamedJob], now: datetime, count: int) -> dict[str, list[datetime]]:
    """Return the next times of each job, without a process for each."""
    try:
        timers = _timers(jobs, now)
        due = schedule.elapses((each for timer in timers.values() for each in timer), now, count)
    except InputError:
        # For an error that names the job.
        for named in jobs:
            expressions(known, named)
        raise
    return {name: sorted({time for each in timer for time in due[each]})[:count] for name, timer in timers.items()}


def run(
    known: ClusterJobs,
    name: str,
    clock: Clock,
    commands: Commands,
    say: Callable[[str], None],
    *,
    scheduled: bool = False,
    commit: bool = False,
    send: Callable[[Target, JobRecord, Clock], None] = notify.notify,
) -> JobRecord:
    """Run the job, save its record and send the notifications. Raise BusyError if it is running already."""
    named = known.find(name)
    if commit:
        named = named.model_copy(update={"job": named.job.model_copy(update={"commit": True})})
    with job_history.locked(known.cluster, name):
        journals_error = None
        if known.inventory:
            # The guards need the unfinished runs of all machines. The job's commands report an error of this.
            with any_opened(known.inventory) as session:
                journals_error = session.download_journals().error
        interrupted = job_history.mark_interrupted(known.cluster, name)
        for record in interrupted:
            job_history.write(_notify(record, named, clock, say, send))
        previous = job_history.records(known.cluster, name)
        job_run = runner.begin(
            named,
            known.cluster,
            known.directory,
            clock,
            commands,
            say,
            scheduled=scheduled,
            last=previous[-1] if previous else None,
        )
        job_run.inventory = None if isinstance(known.inventory, CloudCluster) else known.inventory
        runner.work(job_run, previous, journals_error)
        reports.keep(job_run)
        record = _notify(job_run.record, named, clock, say, send)
        job_history.write(record, keep=named.job.keep)
        _write_metrics(known, say)
    return record


def _notify(
    record: JobRecord,
    named: NamedJob,
    clock: Clock,
    say: Callable[[str], None],
    send: Callable[[Target, JobRecord, Clock], None],
) -> JobRecord:
    """Send the notifications, and return the record with their results. If one fails, there is only a warning."""
    errors_by_target = {}
    for target in messages.recipients(named.notify, record):
        try:
            send(target, record, clock)
            errors_by_target[target.display_name] = ""
        except ScalerError as e:
            errors_by_target[target.display_name] = e.message
            say(f"warning: {target.display_name} was not notified: {e.message}")
    return record.model_copy(update={"notified": errors_by_target})


def metrics(known: ClusterJobs) -> str:
    """Return the metrics of each job's last run, as text for node_exporter."""
    last = {name: job_history.records(known.cluster, name)[-1:] for name in known.jobs.jobs}
    return job_metrics.text(known.cluster, {name: found[0] for name, found in last.items() if found})


def _write_metrics(known: ClusterJobs, say: Callable[[str], None]) -> None:
    if known.jobs.metrics is None:
        return
    try:
        # node_exporter runs as another user. It ignores files with other endings, so it never reads an incomplete file.
        write_atomically(known.jobs.metrics / f"scaler-{known.cluster}.prom", metrics(known).encode(), mode=0o644)
    except OSError as e:
        say(f"warning: the metrics in {known.jobs.metrics} cannot be written: {e.strerror}")


def error(record: JobRecord) -> ScalerError | None:
    """Return the error of the job, with which the command ends too, or None if the job succeeded."""
    if record.result == "done":
        return None
    return errors.error_class(record.exit_code)(f"job {record.job}: {record.message}", hint=record.hint)


def history(cluster: str, names: list[str]) -> list[JobRecord]:
    """Return the records of the jobs, the newest first."""
    found = [record for name in names for record in job_history.records(cluster, name)]
    return sorted(found, key=lambda record: record.id, reverse=True)
