"""The state of a job while it runs."""

from __future__ import annotations

import shlex
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING

from scaler.clients import pins
from scaler.engine import history
from scaler.engine.interrupts import Interrupts
from scaler.engine.journal import is_open, journal_paths
from scaler.engine.shared import index
from scaler.errors import (
    NotNowError,
    ScalerError,
)
from scaler.jobs import due
from scaler.jobs import history as job_history

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence
    from datetime import datetime
    from pathlib import Path

    from scaler.clients.clock import Clock
    from scaler.clients.local.scaler_process import Commands
    from scaler.engine.run_summary import Run
    from scaler.jobs.history import CommandRecord, Health, JobRecord
    from scaler.jobs.model import NamedJob
    from scaler.jobs.running import relative
    from scaler.model.findings import Finding
    from scaler.model.inventory import Cluster


class ForwardedInterrupts(Interrupts):
    """Passes signals on to the running command: the first one stops it cleanly, the second one aborts it."""

    def __init__(self, commands: Commands) -> None:
        super().__init__()
        self._commands = commands
        self._on_first_signal = self._stop_command

    def on_signal(self) -> None:
        """Handle one signal."""
        self.signal_count += 1
        self._stop_command()

    def _stop_command(self) -> None:
        self._commands.stop()


@dataclass
class JobRun:
    """A run of a job that is in progress; ``due_at`` is its time in the schedule, or its start by hand."""

    named: NamedJob
    cluster: str
    directory: Path
    clock: Clock
    commands: Commands
    say: Callable[[str], None]
    interrupts: Interrupts
    record: JobRecord
    deadline: float
    due_at: datetime
    # All jobs of the file.
    jobs: Sequence[NamedJob]
    lock_deadline: float | None = None
    # The commands so far, in order.
    ran: list[CommandRecord] = field(default_factory=list)
    health: Health | None = None
    health_is_current: bool = False
    # Its action was stopped at the job's time limit.
    late: bool = False
    inventory: Cluster | None = None
    # Why the runs of other machines could not be read.
    journals_error: ScalerError | None = None
    # The refusal of a CronJob whose service account lacks a right.
    rights_error: ScalerError | None = None
    # Why an earlier run is still unfinished; other workers are repaired or scaled all the same.
    stuck: ScalerError | None = None
    relative_size: relative.RelativeSize | None = None
    # The hosts of other jobs' runs that this one has finished.
    inherited_hosts: set[str] = field(default_factory=set)
    has_acted: bool = False
    # The findings of its failed commands that another try finds again, unless it solves them.
    retried_findings: set[Finding] = field(default_factory=set)
    # Its last command has waited for the cluster in vain.
    is_locked_out: bool = False

    @cached_property
    def _journal_cache(self) -> JournalCache:
        return JournalCache(self.cluster)

    def journals(self) -> history.History:
        """Return the present runs of the cluster."""
        return self._journal_cache.read()

    def runs_since(self, began: datetime) -> list[Run]:
        """Return the runs that this job's commands have started on this machine since ``began``, oldest first."""
        own = [run for run in self.journals().runs.values() if run.job == self.named.name and not run.is_copy]
        return [run for run in own if run.began and run.began >= began]

    @property
    def quoted_directory(self) -> str:
        """The value of --cluster for a hint, which is also read in notifications."""
        return shlex.quote(str(self.directory))

    def next_try(self, record: JobRecord) -> JobRun:
        """Return a new run for the same time, with ``record``; its first command does not wait for the lock."""
        job, now = self.named.job, self.clock.monotonic()
        deadline = now + job.limit if job.extra_wait else self.deadline
        unchanged = (self.named, self.cluster, self.directory, self.clock, self.commands, self.say, self.interrupts)
        return JobRun(*unchanged, record, deadline, self.due_at, self.jobs, lock_deadline=now, inventory=self.inventory)

    def must_not_be_superseded(self) -> None:
        """Raise NotNowError if a job with another size for the same pool has become due after this one."""
        if why := due.why_superseded(self.named, self.jobs, self.due_at, self.clock.now()):
            raise NotNowError(why)

    def add_findings(self, *findings: Finding) -> None:
        """Save ``findings`` in the record; one that is unmet keeps the job from being done."""
        self.set_findings([*self.record.findings, *findings])

    def set_findings(self, findings: Iterable[Finding]) -> None:
        """Save ``findings`` in the record, in place of those so far."""
        self.record = self.record.with_findings(findings)
        self.note()

    def forget_retried_findings(self) -> None:
        """Drop the findings that the next try of the action finds again, unless it solves them."""
        self.set_findings(each for each in self.record.findings if each not in self.retried_findings)
        self.retried_findings.clear()

    def note(self, **fields: object) -> None:
        """Save the current state in the record, so that it is known even if the process is killed."""
        self.record = self.record.model_copy(update={**fields, "ran": tuple(self.ran)})
        # A full disk must not hide what the job has done: its result is still reported, and names the disk.
        with suppress(OSError):
            job_history.write(self.record)


class JournalCache:
    """The history of a cluster, which is parsed again only after a change."""

    def __init__(self, cluster: str) -> None:
        self._cluster = cluster
        self._history = history.History([])
        self._parsed_version: object = None

    def read(self) -> history.History:
        """Return the present runs of the cluster."""
        # The version is taken first, so that a journal that grows while it is parsed is parsed again next time.
        version = self._version()
        if version != self._parsed_version:
            self._history = history.History(history.runs(self._cluster))
            self._parsed_version = version
        return self._history

    def _version(self) -> object:
        """Return a value that changes whenever the result of ``history.runs`` may change."""
        journals = {}
        for path in journal_paths(self._cluster):
            # Another process may prune journals meanwhile.
            with suppress(OSError):
                status = path.stat()
                journals[path] = (status.st_size, status.st_mtime_ns, is_open(path))
        return journals, index.read(self._cluster), pins.identities()
