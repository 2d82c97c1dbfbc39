"""Turn the events of a run into lanes of steps on one time axis; hosts with the same history share a lane."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Literal, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from scaler.engine.events import Event
    from scaler.engine.run_summary import Run

SpanState = Literal["done", "failed", "undone", "open"]
HostState = Literal["done", "running", "left", "incomplete", "rolled-back", "failed", "unchanged"]
_FIRST: tuple[HostState, ...] = ("left", "incomplete", "failed", "rolled-back", "running")


@dataclass
class Span:
    """One step on one host, or its ``undo``, in seconds since the run began; ``open`` if the journal has no outcome.

    ``done`` is the event with which the step succeeded.
    """

    step: str
    begin: float
    end: float
    undo: bool = False
    state: SpanState = "open"
    done: Event | None = None


class Lane(NamedTuple):
    """The history of ``hosts``; ``ahead`` are their planned steps that were not started."""

    hosts: Sequence[str]
    state: HostState
    spans: Sequence[Span]
    ahead: Sequence[str]


def host_state(run: Run, host: str) -> HostState:
    """Return how ``run`` left ``host``."""
    states: tuple[tuple[HostState, bool], ...] = (
        ("left", host in run.not_undone),
        ("rolled-back", host in run.undone),
        # The plan of a rollback has no steps, so every host would count as finished.
        ("done", host in run.finished and (bool(run.begun) or run.status == "done")),
        ("running", run.running),
        ("failed", host in run.failed and host not in run.incomplete),
        ("incomplete", host in run.begun or host in run.undoing),
    )
    return next((state for state, applies in states if applies), "unchanged")


def lanes(run: Run, events: Sequence[Event]) -> list[Lane]:
    """Return the lanes of ``run``; those of hosts that need attention come first."""
    spans, planned = _spans(events), defaultdict(list)
    for spec in run.plan.steps if run.plan else ():
        for host in spec.hosts:
            planned[host].append(spec.step)
    alike = defaultdict(list)
    for host in dict.fromkeys((*run.hosts, *spans)):
        # A step runs on its hosts at once, but they are rolled back one after another.
        history = tuple((span.step, span.state, None if span.undo else span.begin) for span in spans[host])
        ahead = tuple(planned[host][len(run.begun.get(host, ())) :])
        alike[host_state(run, host), history, ahead].append(host)
    found = [
        Lane(hosts, state, list(_merged(spans[host] for host in hosts)), ahead)
        for (state, history, ahead), hosts in alike.items()
        # A plan may name a host that needs no step.
        if history or state != "done"
    ]
    return sorted(found, key=lambda lane: _FIRST.index(lane.state) if lane.state in _FIRST else len(_FIRST))


def _merged(histories: Iterable[Sequence[Span]]) -> Iterator[Span]:
    for same in zip(*histories, strict=True):
        yield replace(same[0], begin=min(span.begin for span in same), end=max(span.end for span in same))


def _spans(events: Sequence[Event]) -> dict[str, list[Span]]:
    found: dict[str, list[Span]] = defaultdict(list)
    # A step has ended at its first failure: its event step-done follows the rollback of the hosts that failed.
    applying: dict[str, list[Span]] = {}
    now = 0.0
    for event in events:
        # The clock may have been set back.
        now = max(now, (event.at - events[0].at).total_seconds())
        if event.kind in {"host-failed", "step-done"}:
            for span in applying.pop(event.step, ()):
                span.end, span.state = now, "done"
        for host in event.hosts:
            _add_outcome(found[host], event, now)
            if event.kind in {"step-intent", "undo-intent"}:
                found[host].append(Span(event.step, now, now, undo=event.kind == "undo-intent"))
        if event.kind == "step-intent":
            applying[event.step] = [found[host][-1] for host in event.hosts]
    for span in (span for spans in found.values() for span in spans if span.state == "open"):
        span.end = now
    return found


def _add_outcome(spans: Sequence[Span], event: Event, now: float) -> None:
    """Record what ``event`` says about the ``spans`` of one of its hosts."""
    if event.kind == "host-failed":
        for span in [span for span in spans if span.step == event.step][-1:]:
            span.state = "failed"
    elif event.kind == "step-done":
        for span in [span for span in spans if span.step == event.step and not span.undo][-1:]:
            span.done = event
    elif event.kind in {"undo-intent", "host-undone", "host-left"} and spans and spans[-1].undo:
        spans[-1].end, spans[-1].state = now, "failed" if event.kind == "host-left" else "undone"
