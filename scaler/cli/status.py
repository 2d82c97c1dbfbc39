"""``scaler status``."""

from __future__ import annotations

import math
import sys
from contextlib import contextmanager
from functools import partial
from typing import Annotated, Any, NamedTuple
lazy from collections.abc import Callable, Iterator, Sequence

import typer
lazy from rich.console import RenderableType
lazy from rich.live import Live

from scaler.cli.options import ClusterFlags, duration_parser
from scaler.cli.output import streams
from scaler.cli.output.report import Output, reporting
from scaler.errors import InputError
from scaler.model.findings import Finding, FindingKind, of_kind
lazy from scaler import status as host_status
lazy from scaler.cli.output import next_jobs, pool_outcome, status_view
lazy from scaler.cli.output.console import out, text
lazy from scaler.cli.output.report import Report
lazy from scaler.clients.clock import Clock, wait_while
lazy from scaler.clients.timeouts import Exact
lazy from scaler.cloud import session as cloud_sessions
lazy from scaler.cloud import status as cloud_status
lazy from scaler.errors import ScalerError
lazy from scaler.model.base import Value
lazy from scaler.model.clouds import BINARY, CloudCluster
lazy from scaler.model.durations import as_text, of_option
lazy from scaler.session import inventories
lazy from scaler.session import session as sessions
lazy from scaler.status import health

_EPILOG = """Examples:

scaler status --cluster prod

scaler status --cluster prod --watch --every 10

scaler status --cluster prod --wait 10m --output json"""


class StatusView(NamedTuple):
    """The status of a cluster at one moment: a screen for people, data for programs, and the command's error."""

    screen: Callable[[Sequence[Finding]], RenderableType]
    data: dict[str, Any]
    error: ScalerError | None = None
    problems: Sequence[Finding] = ()


class _Source(NamedTuple):
    """Where snapshots of a cluster come from."""

    read: Callable[[], StatusView]
    clock: Clock


def status(
    *,
    watch: Annotated[bool, typer.Option("--watch", "-w", help="Refresh until Ctrl-C.")] = False,
    wait: Annotated[
        str | None,
        typer.Option(metavar="DURATION", help="Wait at most this long until the cluster is healthy: 90s, 10m, 1h."),
    ] = None,
    every: Annotated[
        float,
        typer.Option(
            parser=duration_parser(1), metavar="DURATION", help="Time between checks of --watch and --wait: 10, 1m."
        ),
    ] = 5,
    flags: ClusterFlags,
) -> None:
    """Show the health of a cluster, its pools and its next jobs.

    A check takes about ten seconds if parts of the cluster are down. It waits at most 30 seconds for slow hosts, and
    ten more for their power states. Nothing is changed.

    Exit code 0: healthy, perhaps with warnings. 4: unhealthy, or partly unknown. 7: no answer.
    """
    with reporting("status", flags.output) as report:
        if watch and wait is not None:
            raise InputError("use either --watch or --wait", hint="--wait ends when the cluster is healthy")
        seconds = 0 if wait is None else of_option("--wait", wait)
        managed = inventories.read_managed(flags.cluster)
        with _pools(managed, flags.cluster) if managed else _hosts(report, flags.cluster) as source:
            if watch:
                _watch(report, _snapshots(source, every))
                return
            last = _wait(report, source, seconds, every) if seconds else source.read()
            report.warn(*of_kind(last.problems, FindingKind.action))
            report.result(last.data, lambda: _show(last), last.error)


@contextmanager
def _pools(known: CloudCluster, cluster: str) -> Iterator[_Source]:
    """Connect to a managed cluster."""
    session = cloud_sessions.CloudSession(known)

    def read() -> StatusView:
        seen = cloud_status.collect(session)
        jobs = next_jobs.read(cluster, seen.cluster, seen.kind, seen.at)
        found = (*cloud_status.problems(seen), *jobs.findings)
        return StatusView(
            partial(pool_outcome.view, seen, next_jobs=jobs.summary),
            _data(seen, found) | jobs.data,
            cloud_status.error(seen, found),
            found,
        )

    yield _Source(read, session.clock)


@contextmanager
def _hosts(report: Report, cluster: str) -> Iterator[_Source]:
    """Connect to a self-managed cluster; its inventory is read again when it has changed."""
    with sessions.opened(sessions.read_cluster(cluster)) as session:
        report.warn(*session.warnings)

        def read() -> StatusView:
            if host_status.has_changed(session.cluster):
                session.load(sessions.read_cluster(cluster))
            seen = host_status.collect(session)
            jobs = next_jobs.read(cluster, seen.cluster, BINARY, seen.at)
            found = (*health.problems(seen), *jobs.findings)
            return StatusView(
                partial(status_view.view, seen, next_jobs=jobs.summary),
                _data(seen, found) | status_view.further_data(seen) | jobs.data,
                host_status.error(seen, found),
                found,
            )

        yield _Source(read, session.clock)


def _snapshots(source: _Source, every: float) -> Iterator[StatusView]:
    while True:
        yield source.read()
        source.clock.sleep(every)


def _wait(report: Report, source: _Source, seconds: int, every: float) -> StatusView:
    """Return the first healthy snapshot, or the last one after ``seconds``; report each change of what is awaited."""
    began = source.clock.monotonic()
    snapshot: StatusView
    reported = ""

    def check() -> str:
        nonlocal snapshot, reported
        snapshot = source.read()
        awaited = _awaited(snapshot)
        if awaited and awaited != reported:
            elapsed = source.clock.monotonic() - began
            report.say(f"waiting ({elapsed:.0f} s of {as_text(seconds)}): {awaited}")
        reported = awaited
        return awaited

    # Equal pauses, so that the last one does not end long after the timeout.
    pause = seconds / math.ceil(seconds / every)
    if wait_while(source.clock, check, timeout=Exact(seconds), every=pause):
        report.say(f"not healthy after {as_text(seconds)}")
    return snapshot


def _awaited(snapshot: StatusView) -> str:
    """Return the first problem of an unhealthy cluster, with the number of others; empty for a healthy cluster."""
    if snapshot.error is None:
        return ""
    messages = [problem.message for problem in of_kind(snapshot.problems, FindingKind.unmet)]
    first, *others = messages or [snapshot.error.message]
    summary = first.partition("\n")[0]
    if others:
        summary += f" (and {len(others)} more)"
    return summary


def _data(seen: Value, found: Sequence[Finding]) -> dict[str, Any]:
    problems = [
        {"message": each.message, "next": each.fix, "warning": each.kind is not FindingKind.unmet} for each in found
    ]
    return {**seen.model_dump(mode="json"), "problems": problems}


def _watch(report: Report, snapshots: Iterator[StatusView]) -> None:
    """Show each snapshot until Ctrl-C, or until the reader closes the pipe; neither is an error."""
    try:
        if report.output is Output.text and sys.stdout.isatty():
            _redraw(snapshots)
            return
        for snapshot in snapshots:
            _print(report, snapshot)
            if not streams.has_reader():
                return
    except KeyboardInterrupt:
        return


def _redraw(snapshots: Iterator[StatusView]) -> None:
    console = out(soft_wrap=False)
    with Live(console=console, auto_refresh=False, vertical_overflow="visible") as live:
        for snapshot in snapshots:
            live.update(snapshot.screen(snapshot.problems), refresh=True)
            if not console.file.isatty():
                # The terminal was closed.
                return


def _show(snapshot: StatusView) -> None:
    # The report prints the actions, last.
    out().print(snapshot.screen([each for each in snapshot.problems if each.kind is not FindingKind.action]))


def _print(report: Report, snapshot: StatusView) -> None:
    if report.output is Output.text:
        sys.stdout.write(text(snapshot.screen(snapshot.problems)))
        sys.stdout.flush()
    else:
        report.line(report.envelope(snapshot.data, snapshot.error))


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("status", epilog=_EPILOG)(status)
