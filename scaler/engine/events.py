"""Define the events of a run, which the progress display, the journal and the JSON output observe."""

from __future__ import annotations

from datetime import datetime
from typing import Any, Literal, Protocol

from pydantic import Field, ValidationError

from scaler.model.base import Value
from scaler.model.journal_facts import Fact, parse_fact

Kind = Literal[
    "run-started",
    "step-intent",
    "step-progress",
    "step-fact",
    "step-done",
    "host-failed",
    "undo-intent",
    "host-undone",
    "host-left",
    "run-ended",
    "lease-left",
    "notice",
]
# The key in the data of a "step-progress" event that people should see at once.
ANNOUNCED = "announced"
# The key in the data of a "step-done" event for the hosts that the step has changed beside its own.
CHANGED = "changed"


class Event(Value):
    """Describe one event of a run; ``at`` is its time in UTC.

    ``data`` holds the plan in a run's first event, its ``status`` in the last one, and in a ``step-fact`` what a later
    run must know, like an ID. Only the first event has ``version``, that of the journal's format, ``job``, the
    scheduled job that started the run, and ``continues``, the earlier runs that this one continues, by host.
    """

    kind: Kind
    at: datetime
    run: str
    step: str = ""
    hosts: tuple[str, ...] = ()
    message: str = ""
    data: dict[str, Any] = Field(default={})
    version: int = 0
    job: str = ""
    continues: dict[str, tuple[str, ...]] | None = None

    @property
    def fact(self) -> Fact | None:
        """The fact of a ``step-fact``; None for other events, and for a fact that is unknown or malformed."""
        try:
            return parse_fact(self.data) if self.kind == "step-fact" else None
        except ValidationError:
            return None

    @property
    def changed_hosts(self) -> list[str]:
        """The hosts that a finished step has changed beside its own."""
        names = self.data.get(CHANGED)
        return list(map(str, names)) if isinstance(names, list) else []


class Observer(Protocol):
    """Receive every event, in order."""

    def on_event(self, event: Event) -> None:
        """Handle one event."""
