"""Read the jobs of a cluster and run them, with notifications and metrics after each run."""

from __future__ import annotations

import shlex
from contextlib import suppress
from functools import partial
from pathlib import Path
from types import MappingProxyType
from typing import TYPE_CHECKING, NamedTuple

from scaler import errors
from scaler.errors import BusyError, InputError, ScalerError, UnmetError
from scaler.jobs import config_file, notify, secrets
from scaler.jobs.model import JOB_NAME
from scaler.model.clouds import BINARY, CloudCluster
from scaler.model.findings import Finding
from scaler.session.inventories import directory_of, read_without_drivers
lazy from scaler.access.any_session import any_opened
lazy from scaler.jobs import due, last_valid
lazy from scaler.jobs import history as job_history
lazy from scaler.jobs.cronjob import own_rights
lazy from scaler.jobs.last_valid import Reporting
lazy from scaler.jobs.results import Reporter
lazy from scaler.jobs.running import runner, tries
lazy from scaler.session.session import read_any

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping

    from scaler.clients.clock import Clock
    from scaler.clients.local.scaler_process import Commands
    from scaler.jobs.history import JobRecord
    from scaler.jobs.model import Jobs, NamedJob
    from scaler.jobs.results import Send
    from scaler.jobs.running.job_run import JobRun
    from scaler.model.inventory import Cluster


class ClusterJobs(NamedTuple):
    """A cluster's jobs, its name, and the directory of its inventory; ``given`` is how the user named the cluster."""

    cluster: str
    directory: Path
    jobs: Jobs
    given: str = ""
    installer_directory: Path | None = None
    # The directories in which a renewal of certificates replaces files.
    credential_directories: tuple[Path, ...] = ()
    inventory: Cluster | CloudCluster | None = None
    # The error of each job of the file that ``jobs`` lacks.
    broken: Mapping[str, InputError] = MappingProxyType({})

    @property
    def path(self) -> Path:
        """Return the path of the file with the jobs."""
        return config_file.find(self.directory) or self.directory / config_file.FILE

    @property
    def reporting(self) -> Reporting:
        """Return how the results of the jobs are reported."""
        return Reporting.of(self.cluster, self.jobs)

    @property
    def findings(self) -> list[Finding]:
        """Return a finding for each broken job."""
        return [
            Finding.action("invalid-job", f"cannot run: {error.message}", fix=error.hint, subject=f"job {name}")
            for name, error in self.broken.items()
        ]

    @property
    def enabled(self) -> list[NamedJob]:
        """Return the jobs that get a timer."""
        return [named for named in self.jobs.named() if named.job.enabled]

    def find(self, name: str) -> NamedJob:
        """Return the job called ``name``."""
        found = next((each for each in self.jobs.named() if each.name == name), None)
        if found is None:
            known = ", ".join(self.jobs.jobs) or "none"
            raise InputError(f"{self.path} has no job {name}", hint=f"it has: {known}")
        return found


def read(cluster: str, needed: Collection[str] = (), *, with_drivers: bool = True) -> ClusterJobs:
    """Read the jobs of ``cluster``. Raise InputError with all errors, unless the ``needed`` jobs can run."""
    directory = directory_of(cluster)
    inventory = read_any(cluster) if with_drivers else read_without_drivers(cluster)
    kind = inventory.settings.kind if isinstance(inventory, CloudCluster) else BINARY
    jobs, broken = config_file.read_for(directory, inventory.name, kind, needed)
    secrets.learn(jobs)
    known = ClusterJobs(inventory.name, directory, jobs, given=cluster, inventory=inventory, broken=broken)
    if isinstance(inventory, CloudCluster):
        return known
    settings = inventory.settings
    credentials = (settings.admin_kubeconfig, settings.pki_dir / "ca.crt")
    credential_directories = [path.resolve().parent for path in credentials if path.parent.is_dir()]
    return known._replace(
        installer_directory=settings.installer_inventory.resolve().parent if settings.installer_inventory else None,
        credential_directories=tuple(dict.fromkeys(credential_directories)),
    )


def start(
    cluster: str,
    name: str,
    clock: Clock,
    commands: Commands,
    say: Callable[[str], None],
    *,
    scheduled: bool = False,
    commit: bool = False,
) -> JobRecord:
    """Read the jobs of ``cluster`` and run one. An error that keeps it from running is reported like a failed run."""
    try:
        return run(read(cluster, [name]), name, clock, commands, say, scheduled=scheduled, commit=commit)
    except BusyError:
        raise
    except (ScalerError, OSError) as e:
        settings = _last_reporting(cluster, name)
        # A name that a person has mistyped is no job.
        if settings is None or not JOB_NAME.fullmatch(name) or not (scheduled or name in settings.jobs):
            raise
        cause = e if isinstance(e, ScalerError) else errors.FileError.of(e)
    command, now = shlex.join(["job", "run", name, "--cluster", cluster]), clock.now()
    record = job_history.new_record(settings.cluster, name, command, now, scheduled=scheduled)
    return Reporter(settings, clock, notify.notify).report(record.with_result(cause, now))


def _last_reporting(cluster: str, name: str) -> Reporting | None:
    """Return how job ``name`` was reported when the files were last valid, or else by what is valid in them now."""
    with suppress(ScalerError, OSError):
        known = read(cluster, [name])
        if name in known.jobs.jobs or known.jobs.notify:
            return known.reporting
    directory = Path(cluster)
    with suppress(ScalerError, OSError):
        directory = directory_of(cluster)
    with suppress(ScalerError, OSError):
        saved = last_valid.load(directory)
        if saved and name in saved.jobs:
            return saved
        cluster_name = saved.cluster if saved else read_any(cluster).name
        present = Reporting.of(cluster_name, config_file.read_valid_part(directory, name))
        return present if name in present.jobs else saved or present
    return None


def run(
    known: ClusterJobs,
    name: str,
    clock: Clock,
    commands: Commands,
    say: Callable[[str], None],
    *,
    scheduled: bool = False,
    commit: bool = False,
    send: Send = notify.notify,
) -> JobRecord:
    """Run the job, save its record and send the notifications. Raise BusyError if it is running already."""
    if scheduled and name not in known.jobs.jobs:
        install = shlex.join(["scaler", "job", "install", "--cluster", str(known.directory)])
        raise InputError(f"{known.path} has no job {name}", hint=f"add it again, or remove its timer: {install}")
    named = _job_to_run(known, name, commit=commit)
    settings = Reporting.of(known.cluster, known.jobs, last_valid.load(known.directory), known.broken)
    due_at = due.time_of_timer(named, settings.for_job(name).schedules, clock.now()) if scheduled else None
    reporter = Reporter(settings, clock, send)
    with job_history.locked(known.cluster, name):
        if not known.broken:
            last_valid.save(settings, known.directory)
        reporter.report_killed(name)
        journals_error, rights_error = _read_cluster(known, named)
        previous = job_history.records(known.cluster, name)
        job_run = runner.begin(
            named,
            known.cluster,
            known.directory,
            clock,
            commands,
            say,
            due_at=due_at,
            jobs=known.jobs.named(),
        )
        job_run.inventory = None if isinstance(known.inventory, CloudCluster) else known.inventory
        job_run.journals_error, job_run.rights_error = journals_error, rights_error
        job_run.add_findings(*known.findings)
        return tries.run_and_report(job_run, previous, partial(_read_again, known, commit=commit), reporter)


def _read_cluster(known: ClusterJobs, named: NamedJob) -> tuple[ScalerError | None, ScalerError | None]:
    """Read the unfinished runs of all machines, and the rights of a CronJob; return the error of each."""
    if not known.inventory:
        return None, None
    with any_opened(known.inventory) as session:
        return session.download_journals().error, own_rights.refusal(session, named.job.action)


def _read_again(known: ClusterJobs, next_try: JobRun, *, commit: bool) -> None:
    """Give ``next_try`` the present jobs and journals; raises InputError if its job is no longer valid."""
    present = read(str(known.directory), [next_try.named.name])
    next_try.named = _job_to_run(present, next_try.named.name, commit=commit)
    next_try.jobs = present.jobs.named()
    next_try.journals_error, next_try.rights_error = _read_cluster(present, next_try.named)


def _job_to_run(known: ClusterJobs, name: str, *, commit: bool) -> NamedJob:
    named = known.find(name)
    return named.model_copy(update={"job": named.job.model_copy(update={"commit": True})}) if commit else named


def send_test(known: ClusterJobs, name: str, clock: Clock) -> dict[str, str]:
    """Notify the targets of job ``name``, or of all jobs; return the error of each, which is empty after a success."""
    targets = [] if name else list(known.jobs.notify)
    for named in [known.find(name)] if name else known.jobs.named():
        targets += named.notify
    if not targets:
        raise InputError(f"{known.path}: {f'job {name}' if name else 'it'} notifies nobody", hint="add the key notify")
    command = shlex.join(["job", "notify", *filter(None, [name]), "--cluster", str(known.directory)])
    record = job_history.new_record(known.cluster, name or "test", command, clock.now(), scheduled=False)
    record = record.model_copy(update={"test": True, "result": "skipped", "message": "No job has run."})
    reporter = Reporter(known.reporting, clock, notify.notify)
    distinct = {target.display_name: target for target in targets}
    return {name: reporter.notify(target, record) for name, target in distinct.items()}


def error(record: JobRecord) -> ScalerError | None:
    """Return the error of the job, with which the command ends too, or None if the job succeeded."""
    if record.result == "done":
        return None
    error_class = UnmetError if record.only_findings else errors.error_class(record.exit_code)
    found = error_class(f"job {record.job}: {record.message}", hint=record.hint)
    found.findings = tuple(record.findings_in_message)
    return found


def history(cluster: str, names: list[str]) -> list[JobRecord]:
    """Return the records of the jobs, the newest first."""
    found = [record for name in names for record in job_history.records(cluster, name)]
    return sorted(found, key=lambda record: record.id, reverse=True)
