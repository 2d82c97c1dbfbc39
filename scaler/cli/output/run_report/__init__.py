"""Write the report of a run as one HTML file, which has no script and loads nothing."""

from __future__ import annotations

import re
from collections import defaultdict
from datetime import UTC, datetime
from itertools import count, takewhile
from typing import TYPE_CHECKING, NamedTuple

import jinja2

from scaler import __version__
from scaler.cli.output import hints, step_lines
from scaler.cli.output.run_report import evictions, membership, timeline
from scaler.clients.local.files import write_atomically
from scaler.errors import InputError
from scaler.model.plans import known_steps
from scaler.model.redaction.known import SECRETS
from scaler.model.summaries import host_list, shown, similar

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence
    from pathlib import Path

    from scaler.engine.events import Event
    from scaler.engine.history import History
    from scaler.engine.run_summary import Run

# Control characters but tab and newline, and those that reverse the direction of the text after them.
_INVISIBLE = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069\ud800-\udfff]")
_TICK_SECONDS = (1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 21600, 86400)
_TICKS = 5


class StepReason(NamedTuple):
    """Why hosts failed in one ``step``, or were left; ``messages`` has their similar messages, by host."""

    step: str
    messages: Sequence[tuple[str, str]]


class NextMove(NamedTuple):
    """A part of the hint for what to do next: a command, or the text around it."""

    text: str
    is_command: bool = False


def write(path: Path, cluster: str, run: Run, known: History) -> None:
    """Write the report of ``run`` to ``path``, which only this user can read; raises InputError if that fails."""
    page = render(cluster, run, known, datetime.now(UTC)).encode()
    try:
        if path.exists() and not path.is_file():
            # A pipe or /dev/stdout must not be replaced.
            path.write_bytes(page)
        else:
            write_atomically(path.resolve(), page, mode=0o600)
    except OSError as e:
        raise InputError(f"{path} cannot be written: {e.strerror}", hint="name another file with --html") from e


def render(cluster: str, run: Run, known: History, now: datetime) -> str:
    """Return the report of ``run``, with what the ``known`` runs did about it until ``now``."""
    events = run.events
    lanes = timeline.lanes(run, events)
    seconds = max((span.end for lane in lanes for span in lane.spans), default=0.0)
    counts = defaultdict[str, int](int)
    for lane in lanes:
        counts[lane.state] += len(lane.hosts)
    later = sorted(set(known.successors(run).values())) if run.status != "done" else []
    notes = run.end.data.get("notes") if run.end else None
    template = _environment().get_template("run.html.j2")
    return template.render(
        cluster=cluster,
        run=run,
        counts=counts,
        later=[known.runs[name] for name in later],
        moves=list(_moves(known.next_step(run) or _after_complete_run(run, later))),
        notes=[hints.add_cluster_option(str(each)) for each in notes] if isinstance(notes, list) else [],
        failures=_reasons(event for event in events if event.kind == "host-failed"),
        left=_reasons(event for event in events if event.kind == "host-left"),
        continued=sorted({name for names in run.continues.values() for name in names}),
        lanes=lanes,
        seconds=max(seconds, 1.0),
        ticks=_ticks(max(seconds, 1.0)),
        drains=evictions.by_node(run),
        are_pods_unknown=evictions.are_unknown(run),
        rows=membership.rows(run, events),
        now=now,
        version=__version__,
    )


def _after_complete_run(run: Run, later: Sequence[str]) -> str:
    """Return the hint after a run that has nothing to resume."""
    if later:
        return f"A later run took over: scaler runs show {later[-1]}"
    if run.status == "done":
        return ""
    return "Nothing has to be resumed. Remove the cause, then repeat the change. To check the cluster: scaler status"


def _moves(hint: str) -> Iterator[NextMove]:
    hint, position = hints.add_cluster_option(hint), 0
    for found in [*hints.commands(hint), None]:
        if text := hint[position : found.start() if found else None].strip(" ,;"):
            yield NextMove(text)
        if found:
            yield NextMove(found[0], is_command=True)
            position = found.end()


def _reasons(events: Iterable[Event]) -> list[StepReason]:
    by_step = defaultdict[str, list[tuple[str, str]]](list)
    for event in events:
        by_step[event.step] += [(host, hints.add_cluster_option(event.message)) for host in event.hosts]
    return [StepReason(step, group) for step, messages in by_step.items() for group in similar(messages)]


def _ticks(seconds: float) -> list[int]:
    every = next((each for each in _TICK_SECONDS if seconds / each <= _TICKS), int(seconds))
    # A label at the very end would leave the axis.
    return list(takewhile(lambda tick: tick < 0.88 * seconds, count(0, every)))


def _duration(seconds: float) -> str:
    if seconds < 10 and seconds != int(seconds):  # noqa: PLR2004 - one digit
        return f"{max(seconds, 0.0):.1f} s"
    minutes, rest = divmod(round(seconds), 60)
    hours, minutes = divmod(minutes, 60)
    parts = ((hours, "h"), (minutes, "min"), (0 if hours else rest, "s"))
    return " ".join(f"{number} {unit}" for number, unit in parts if number) or "0 s"


def _span_title(span: timeline.Span) -> str:
    """Return the line of a step in a lane, which names the step's own hosts already."""
    title = known_steps.title_of(span.step)
    if span.undo:
        return f"Undo: {title}"
    if span.done:
        return (span.done.message or title) + step_lines.other_hosts(span.done)
    return title


def _visible(value: object) -> str:
    return _INVISIBLE.sub(lambda found: found[0].encode("unicode_escape").decode(), SECRETS.hide(str(value)))


def _environment() -> jinja2.Environment:
    env = jinja2.Environment(
        loader=jinja2.PackageLoader(__name__, ""),
        undefined=jinja2.StrictUndefined,
        autoescape=True,
        finalize=_visible,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    env.filters["duration"] = _duration
    env.filters["hosts"] = lambda names: shown(host_list(names))
    env.filters["span_title"] = _span_title
    env.filters["step_title"] = known_steps.title_of
    env.filters["utc"] = lambda time: f"{time.astimezone(UTC):%Y-%m-%d %H:%M:%S} UTC"
    return env
