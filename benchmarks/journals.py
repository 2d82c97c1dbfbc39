"""Times from the journal of a run."""

from __future__ import annotations

import json
from datetime import datetime
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

Event = dict[str, Any]
PLANNING = "planning"


def read(path: Path) -> list[Event]:
    """Return the events of a finished run."""
    return [json.loads(line) for line in path.read_text(encoding="utf-8").splitlines()]


def done_at(events: Sequence[Event], step: str) -> float:
    """Return when ``step`` was done for the last time, in seconds since the epoch."""
    return max(_at(event) for event in events if (event["kind"], event.get("step")) == ("step-done", step))


def step_spans(events: Sequence[Event]) -> dict[str, list[tuple[float, float]]]:
    """Return when each step began and was done, each time that it ran; PLANNING is all before the first step."""
    began, spans = dict[str, float](), dict[str, list[tuple[float, float]]]()
    for event in events:
        step = event.get("step", "")
        if event["kind"] == "step-intent":
            spans.setdefault(PLANNING, [(0, _at(event))])
            began.setdefault(step, _at(event))
        elif event["kind"] == "step-done" and step in began:
            spans.setdefault(step, []).append((began.pop(step), _at(event)))
    return spans


def step_seconds(events: Sequence[Event]) -> dict[str, float]:
    """Return how long each step took, with all its repetitions."""
    spans = step_spans(events).items()
    return {step: round(sum(end - began for began, end in each), 2) for step, each in spans if step != PLANNING}


def two_member_seconds(events: Sequence[Event]) -> float | None:
    """Return how long etcd had two voting members on the way from one to three; None if the run did something else.

    A promotion is recorded just before it is requested. etcd may refuse it at first, so the last request counts.
    """
    promoted = {
        event["data"]["member"]: _at(event)
        for event in events
        if event["kind"] == "step-fact" and event["data"].get("intent") == "member promote"
    }
    match sorted(promoted.values()):
        case [second, third]:
            return third - second
    return None


def _at(event: Event) -> float:
    return datetime.fromisoformat(event["at"]).timestamp()
