"""The result of a job's run, as saved in the job's history."""

from __future__ import annotations

from datetime import datetime
from typing import Literal

from pydantic import Field

from scaler.model.base import Value

Result = Literal["running", "done", "failed", "refused", "skipped", "busy", "aborted", "interrupted"]
BAD: frozenset[Result] = frozenset({"failed", "refused", "busy", "aborted", "interrupted"})


class Ran(Value):
    """One command that a job ran, and how it ended."""

    argv: tuple[str, ...]
    exit_code: int
    seconds: float
    run: str = ""
    message: str = ""


class Ends(Value):
    """A certificate, and the days until it expires."""

    host: str
    what: str
    days: float


class Health(Value):
    """The health of the cluster when a job last read its status. None means unknown."""

    api: bool = False
    nodes: int | None = None
    ready: int | None = None
    voters: int | None = None
    healthy_voters: int | None = None
    etcd_well: bool | None = None
    certificates: tuple[Ends, ...] = ()
    problems: tuple[str, ...] = ()


class Totals(Value):
    """Counts over all runs of a job, carried from record to record."""

    runs: int = 0
    changes: int = 0
    failures: int = 0


class Record(Value):
    """One run of a job; ``result`` is interrupted if its process ended before the run did.

    ``ran`` has the commands in order. ``resumed`` and ``rolled_back`` are the runs of scaler that the job last resumed
    and rolled back. ``told`` has each notified target, with the error if the notification failed. ``later`` is what
    the commands left for the operator to do.
    """

    record: Literal["scaler/job/v1"] = "scaler/job/v1"
    id: str
    job: str
    cluster: str
    action: str
    began: datetime
    ended: datetime | None = None
    result: Result = "running"
    exit_code: int = 0
    message: str = ""
    hint: str = ""
    changed: bool = False
    added: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()
    resumed: str = ""
    rolled_back: str = ""
    # Left out if it is empty, so that earlier releases can read the record.
    later: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    scheduled: bool = False
    pid: int = 0
    ran: tuple[Ran, ...] = ()
    health: Health | None = None
    last_success: datetime | None = None
    totals: Totals = Totals()
    told: dict[str, str] = Field(default={})

    @property
    def bad(self) -> bool:
        """Return whether the result needs attention."""
        return self.result in BAD

    @property
    def seconds(self) -> float:
        """Return the duration, or 0 if it is unknown."""
        return (self.ended - self.began).total_seconds() if self.ended else 0.0
