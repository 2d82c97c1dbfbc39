"""Remember which findings of a job each target has received, so that it gets each of them once."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Literal

from pydantic import Field, ValidationError

from scaler.clients.local.files import write_atomically
from scaler.jobs import history
from scaler.model.base import Value
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.jobs.history import JobRecord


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


def load(record: JobRecord) -> dict[str, Deliveries]:
    """Return the deliveries to each target of the job of ``record``; none if they cannot be read."""
    with suppress(OSError, ValidationError):
        return _File.model_validate_json(_path(record).read_bytes()).targets
    return {}


def save(record: JobRecord, targets: dict[str, Deliveries]) -> None:
    """Save the deliveries to each of the ``targets`` of the job of ``record``."""
    if targets != load(record):
        write_atomically(_path(record), _File(targets=targets).model_dump_json().encode(), mode=0o600)
