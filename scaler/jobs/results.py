"""Report how a job ended, as a record, as metrics and by notifications; also if it could not start, or was killed."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal
lazy from pathlib import Path

from pydantic import Field, ValidationError

from scaler.clients.local.files import write_atomically
from scaler.errors import BusyError, ScalerError
from scaler.jobs import history, messages, metrics
from scaler.jobs.history import JobRecord
from scaler.model.base import Value
from scaler.model.findings import Finding
from scaler.model.redaction.known import SECRETS

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from scaler.clients.clock import Clock
    from scaler.jobs.history import JobRecord
    from scaler.jobs.last_valid import Reporting
    from scaler.jobs.targets import Target

    Send = Callable[[Target, JobRecord, Clock], None]

_FREE = "check its permissions and the free space"


@dataclass(frozen=True)
class Reporter:
    """Reports the results of one cluster's jobs. If one way to report fails, that is a finding for the others."""

    settings: Reporting
    clock: Clock
    send: Send

    def report(self, record: JobRecord) -> JobRecord:
        """Write the metrics, send the notifications, write the record, and return the record as it is saved."""
        own = self.settings.for_job(record.job)
        record = record.without_secrets()
        record = _with_more(record, self._write_metrics(record))
        earlier = load_deliveries(record)
        deliveries, errors = {}, {}
        for target in own.notify:
            name = target.display_name
            deliveries[name] = earlier.get(name, Deliveries()).without_solved(record)
            news = deliveries[name].news(record)
            if not messages.is_wanted(record, target.when, has_news=bool(news)):
                continue
            # News come first, since a message that is too long loses its last lines.
            errors[name] = self.notify(target, record.with_findings([*news, *record.findings]) if news else record)
            deliveries[name] = deliveries[name].after(record, is_delivered=not errors[name])
        record = _with_more(record.model_copy(update={"notified": errors}), _failed_notifications(errors))
        try:
            history.write(record, keep=own.keep)
            save_deliveries(record, deliveries)
        except OSError as e:
            message = f"the record cannot be written: {e.strerror}"
            place = history.directory(record.cluster, record.job)
            return _with_more(record, [Finding.action("record-not-written", message, fix=_FREE, subject=str(place))])
        return record

    def report_killed(self, running_job: str) -> None:
        """Report the killed runs of all jobs, whose own next run may be days away. The caller has locked its job."""
        cluster = self.settings.cluster
        killed = history.mark_interrupted(cluster, running_job)
        for job in history.jobs(cluster):
            if job != running_job and history.has_unreported_end(cluster, job):
                with suppress(BusyError), history.locked(cluster, job):
                    killed += history.mark_interrupted(cluster, job)
        for record in killed:
            self.report(record)

    def notify(self, target: Target, record: JobRecord) -> str:
        """Notify ``target``, and return the error; that is empty after a success."""
        try:
            self.send(target, record, self.clock)
        except ScalerError as e:
            return SECRETS.hide(e.message)
        return ""

    def _write_metrics(self, record: JobRecord) -> list[Finding]:
        cluster, directory = self.settings.cluster, self.settings.metrics
        if directory is None:
            return []
        records = {job: last for job in self.settings.jobs if (last := history.last(cluster, job))}
        text = metrics.text(cluster, {**records, record.job: record})
        try:
            # node_exporter runs as another user. It ignores files with other endings, so it never reads half a file.
            write_atomically(directory / f"scaler-{cluster}.prom", text.encode(), mode=0o644)
        except OSError as e:
            message = f"the metrics cannot be written: {e.strerror}"
            return [Finding.action("metrics-not-written", message, fix=_FREE, subject=str(directory))]
        return []


def _with_more(record: JobRecord, findings: Sequence[Finding]) -> JobRecord:
    return record.with_findings([*record.findings, *findings]) if findings else record


def _failed_notifications(errors: Mapping[str, str]) -> list[Finding]:
    fix = "fix the cause, then test it: scaler job notify"
    return [
        Finding.action("not-notified", f"was not notified: {error}", fix=fix, subject=target)
        for target, error in errors.items()
        if error
    ]


def _key(finding: Finding) -> tuple[str, str]:
    return finding.cause, finding.subject


def _keys(record: JobRecord) -> set[tuple[str, str]]:
    return set(map(_key, record.open_findings))


class Deliveries(Value):
    """The causes and subjects that one target has ``received``, and the findings that it has ``missed``."""

    received: frozenset[tuple[str, str]] = frozenset()
    missed: tuple[Finding, ...] = ()

    def news(self, record: JobRecord) -> list[Finding]:
        """Return what the target has yet to receive; a later run need not find again what it has missed."""
        latest = {_key(each): each for each in (*self.missed, *record.open_findings)}
        return [finding for key, finding in latest.items() if key not in self.received]

    def without_solved(self, record: JobRecord) -> Deliveries:
        """Forget the problems that ``record`` no longer has, so that they are news if they return."""
        # A run that has ended early does not show that a problem is solved.
        if not record.has_completed:
            return self
        return self.model_copy(update={"received": self.received & _keys(record)})

    def after(self, record: JobRecord, *, is_delivered: bool) -> Deliveries:
        """Return the state after an attempt to notify the target about ``record``."""
        if is_delivered:
            return Deliveries(received=self.received | _keys(record))
        return Deliveries(received=self.received, missed=tuple(self.news(record)))


class _File(Value):
    version: Literal[1] = 1
    targets: dict[str, Deliveries] = Field(default={})


def _path(record: JobRecord) -> Path:
    # Each file in this directory that ends with .json is a record.
    return history.directory(record.cluster, record.job) / "notified"


def load_deliveries(record: JobRecord) -> dict[str, Deliveries]:
    """Return the deliveries to each target of the job of ``record``; none if they cannot be read."""
    with suppress(OSError, ValidationError):
        return _File.model_validate_json(_path(record).read_bytes()).targets
    return {}


def save_deliveries(record: JobRecord, targets: dict[str, Deliveries]) -> None:
    """Save the deliveries to each of the ``targets`` of the job of ``record``."""
    if targets != load_deliveries(record):
        write_atomically(_path(record), _File(targets=targets).model_dump_json().encode(), mode=0o600)
