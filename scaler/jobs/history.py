"""The records of a job's runs on this machine: one file for each run, and only one run at a time."""

from __future__ import annotations

import os
from contextlib import contextmanager, suppress
from datetime import datetime
from typing import TYPE_CHECKING, Any, Literal

from filelock import FileLock, Timeout
from pydantic import Field, field_serializer

from scaler.clients.local.files import write_atomically
from scaler.clients.timeouts import scaled
from scaler.engine.journal import is_open, make_writable_dir, state_dir
from scaler.errors import AbortedError, BusyError, GuardError, NotNowError, ScalerError, UnmetError
from scaler.migrations import job_records
from scaler.model.base import AliasedValue, Value
from scaler.model.findings import Finding, FindingKind, of_kind
from scaler.model.redaction.known import SECRETS

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from pathlib import Path


Result = Literal["running", "done", "failed", "refused", "skipped", "busy", "aborted", "interrupted"]
_NEED_ATTENTION: frozenset[Result] = frozenset({"failed", "refused", "busy", "aborted", "interrupted"})
_RESULTS: tuple[tuple[type[ScalerError], Result], ...] = (
    (GuardError, "refused"),
    (NotNowError, "skipped"),
    (BusyError, "busy"),
    (AbortedError, "aborted"),
)


class CommandRecord(Value):
    """One command that a job ran, and how it ended."""

    argv: tuple[str, ...]
    exit_code: int
    seconds: float
    run: str = ""
    message: str = ""


class CertificateExpiry(Value):
    """A certificate, and the days until it expires."""

    host: str
    what: str
    days: float


class Health(Value):
    """The health of the cluster when a job last read its status. None means unknown."""

    api: bool = False
    nodes: int | None = None
    ready: int | None = None
    # Only for the guard min_ready; not stored.
    ready_nodes: frozenset[str] | None = Field(default=None, exclude=True)
    voters: int | None = None
    healthy_voters: int | None = None
    etcd_well: bool | None = None
    certificates: tuple[CertificateExpiry, ...] = ()
    problems: tuple[str, ...] = ()
    outdated_nodes: int | None = None


class Totals(Value):
    """Counts over all runs of a job, carried from record to record."""

    runs: int = 0
    changes: int = 0
    failures: int = 0


class JobRecord(AliasedValue):
    """One run of a job; the manual has each field's docstring."""

    record: Literal["scaler/job/v1"] = "scaler/job/v1"
    """The version of this format."""
    id: str
    """The name of the record."""
    job: str
    """The name of the job."""
    cluster: str
    """The name of the cluster."""
    action: str
    """The arguments of the action's command."""
    began: datetime
    """When the job began."""
    ended: datetime | None = None
    """When the job ended. The output of ``scaler job`` also has its duration in ``seconds``."""
    result: Result = "running"
    """A guard gives ``refused``, a signal ``aborted``, and a process that was killed ``interrupted``."""
    exit_code: int = 0
    """The exit code of the job."""
    message: str = ""
    """Why the job did not succeed."""
    hint: str = ""
    """The next step after a failure."""
    changed: bool = False
    """Whether the job changed the cluster."""
    added: tuple[str, ...] = ()
    """The nodes that joined."""
    removed: tuple[str, ...] = ()
    """The nodes that left."""
    resumed: str = ""
    """The run that the job last resumed."""
    rolled_back: str = ""
    """The run that the job last rolled back."""
    findings: tuple[Finding, ...] = Field(default=(), exclude_if=lambda value: not value)
    """The findings of the job's commands."""
    only_findings: bool = Field(default=False, exclude_if=lambda value: not value)
    """Whether the job failed only because of findings, although no step did."""
    later: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    """The text of each finding on which someone must act."""
    reports: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    """The paths of the HTML reports of its runs."""
    rebooted: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    """The hosts that were rebooted."""
    configured: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    """The hosts that got new settings."""
    differs: tuple[str, ...] | None = Field(default=None, exclude_if=lambda value: value is None)
    """After ``apply`` with ``check``, the hosts that differ from the inventory."""
    failed_joins: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    """The hosts that failed to join and were rolled back, even if others took their place."""
    closed: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    """The unfinished runs that the job's size has replaced."""
    test: bool = Field(default=False, exclude_if=lambda value: not value)
    """True in the message of ``scaler job notify``."""
    scheduled: bool = False
    """Whether a timer started the job."""
    pid: int = 0
    """The ID of the job's process."""
    ran: tuple[CommandRecord, ...] = ()
    """The commands that the job ran, in order."""
    health: Health | None = None
    """The health of the cluster afterwards."""
    last_success: datetime | None = None
    """When the job last succeeded."""
    totals: Totals = Totals()
    """Counts over all runs of the job, including this one."""
    notified: dict[str, str] = Field(default={}, validation_alias="told", serialization_alias="told")
    """Each notified target, with the error if the notification failed."""

    @field_serializer("findings")
    def _store_as_in_envelopes(self, findings: tuple[Finding, ...]) -> list[dict[str, str | bool]]:
        return [each.to_json() for each in findings]

    @property
    def open_findings(self) -> list[Finding]:
        """Return the findings on which someone must act; a loss is the reason of a refusal, and so in ``message``."""
        return of_kind(self.findings, FindingKind.unmet, FindingKind.action)

    @property
    def findings_in_message(self) -> list[Finding]:
        """Return the findings for which the job has failed; ``message`` and ``hint`` show them."""
        # A refusal or a failed step can have only some of the unmet findings in its message.
        unmet = of_kind(self.findings, FindingKind.unmet)
        shown = [each for each in unmet if self.only_findings or each.problem in self.message]
        return [*of_kind(self.findings, FindingKind.loss), *shown]

    @property
    def has_completed(self) -> bool:
        """Return whether the action has run to its end."""
        return self.result == "done" or self.only_findings

    @property
    def hosts_by_change(self) -> dict[str, tuple[str, ...]]:
        """Return the changed hosts, by the key that they have in the record and in the result of a command."""
        return {"added": self.added, "removed": self.removed, "rebooted": self.rebooted, "configured": self.configured}

    @property
    def needs_attention(self) -> bool:
        """Return whether the result needs attention."""
        return self.result in _NEED_ATTENTION

    @property
    def seconds(self) -> float:
        """Return the duration, or 0 if it is unknown."""
        return (self.ended - self.began).total_seconds() if self.ended else 0.0

    def to_json(self) -> dict[str, Any]:
        """Return the record for programs; its health has ``outdated_nodes`` only if there are any."""
        if self.health and self.health.outdated_nodes:
            return self.model_dump(mode="json")
        return self.model_dump(mode="json", exclude={"health": {"outdated_nodes"}})

    def without_secrets(self) -> JobRecord:
        """Return the record to store or to send."""
        # These name the record's file.
        names = {"id": self.id, "job": self.job, "cluster": self.cluster}
        return JobRecord.model_validate(SECRETS.hide_json(self.model_dump()) | names)

    def with_findings(self, findings: Iterable[Finding]) -> JobRecord:
        """Return the record with ``findings`` in place of its own."""
        record = self.model_copy(update={"findings": tuple(dict.fromkeys(findings))})
        return record.model_copy(update={"later": tuple(map(str, record.open_findings))})

    def with_result(self, error: ScalerError | None, now: datetime) -> JobRecord:
        """Return the record of the run that has ended ``now``."""
        result: Result = "done"
        if error:
            result = next((name for kind, name in _RESULTS if isinstance(error, kind)), "failed")
        totals = Totals(
            runs=self.totals.runs,
            changes=self.totals.changes + len(self.added) + len(self.removed),
            failures=self.totals.failures + (result in _NEED_ATTENTION),
        )
        fields: dict[str, object] = {"ended": now, "result": result, "totals": totals}
        if error:
            fields |= {"exit_code": error.exit_code, "message": error.message, "hint": error.hint}
            fields["only_findings"] = isinstance(error, UnmetError)
        else:
            fields["last_success"] = now
        return self.model_copy(update=fields)


def new_record(cluster: str, job: str, action: str, now: datetime, *, scheduled: bool) -> JobRecord:
    """Return the record of a run that begins ``now``; it continues the totals of the last one."""
    previous = last(cluster, job)
    totals = previous.totals if previous else Totals()
    return JobRecord(
        id=new_id(now),
        job=job,
        cluster=cluster,
        action=action,
        began=now,
        scheduled=scheduled,
        pid=os.getpid(),
        last_success=previous.last_success if previous else None,
        totals=totals.model_copy(update={"runs": totals.runs + 1}),
    )


def directory(cluster: str, job: str = "") -> Path:
    """Return the directory with the records of all jobs of the cluster, or of one job."""
    jobs = state_dir() / cluster / "jobs"
    return jobs / job if job else jobs


@contextmanager
def locked(cluster: str, job: str) -> Iterator[None]:
    """Prevent other runs of the job at the same time. Raise BusyError if it is running already."""
    place = make_writable_dir(directory(cluster, job))
    job_lock = FileLock(place / "lock")
    try:
        # Another job holds the lock for a moment while it marks a killed run of this one.
        job_lock.acquire(timeout=scaled(1))
    except Timeout:
        raise BusyError(
            f"job {job} of cluster {cluster} is running already", hint=f"see since when: scaler job history {job}"
        ) from None
    try:
        yield
    finally:
        job_lock.release()


def records(cluster: str, job: str) -> list[JobRecord]:
    """Return the job's records, oldest first.

    A run whose process has ended without a result is returned as interrupted.
    """
    found = list(_newest_first(cluster, job))[::-1]
    if not found:
        return []
    # Only the newest one can still be running.
    *older, newest = found
    return [*map(_as_interrupted, older), _with_present_result(newest)]


def last(cluster: str, job: str) -> JobRecord | None:
    """Return the job's newest record."""
    return next(map(_with_present_result, _newest_first(cluster, job)), None)


def has_unreported_end(cluster: str, job: str) -> bool:
    """Return whether the job's last run was killed, and its record does not say so yet."""
    saved = next(_newest_first(cluster, job), None)
    return saved is not None and _with_present_result(saved).result != saved.result


def _with_present_result(record: JobRecord) -> JobRecord:
    """Return ``record``, as interrupted if it says "running" and no process holds the job's lock."""
    held = record.result == "running" and is_open(directory(record.cluster, record.job) / "lock")
    return record if held else _as_interrupted(record)


def mark_interrupted(cluster: str, job: str) -> list[JobRecord]:
    """Mark interrupted runs as such in their records, and return those. The caller must hold the job's lock."""
    found = [_as_interrupted(record) for record in _newest_first(cluster, job) if record.result == "running"][::-1]
    for record in found:
        write(record)
    return found


def jobs(cluster: str) -> list[str]:
    """Return the names of all jobs that have records, including jobs that are no longer in ``jobs.yaml``."""
    return sorted(path.name for path in directory(cluster).glob("*") if path.is_dir())


def _newest_first(cluster: str, job: str) -> Iterator[JobRecord]:
    for path in sorted(directory(cluster, job).glob("*.json"), reverse=True):
        # The record may be from a newer version of scaler, or it was removed in the meantime.
        with suppress(OSError, ValueError):
            yield JobRecord.model_validate(job_records.read(path))


def _as_interrupted(record: JobRecord) -> JobRecord:
    if record.result != "running":
        return record
    totals = record.totals.model_copy(update={"failures": record.totals.failures + 1})
    messages = {"message": "its process ended early", "hint": "the job's next run resumes it"}
    return record.model_copy(update={"result": "interrupted", "exit_code": 1, "totals": totals, **messages})


def write(record: JobRecord, *, keep: int = 0) -> None:
    """Write the record atomically. With ``keep``, remove all but the newest ``keep`` records and their reports."""
    place = directory(record.cluster, record.job)
    text = record.without_secrets().model_dump_json(indent=1)
    write_atomically(place / f"{record.id}.json", text.encode() + b"\n", mode=0o600)
    for path in sorted(place.glob("*.json"))[:-keep] if keep else ():
        attachments = set(place.glob(f"{path.stem}.*")) - {path}
        for each in (*attachments, path):
            each.unlink(missing_ok=True)


def new_id(now: datetime) -> str:
    """Return the name of a record: its time in UTC, so that names sort by time."""
    return f"{now:%Y%m%d-%H%M%S-%f}"
