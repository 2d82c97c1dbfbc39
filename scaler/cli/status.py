"""``scaler status``."""

from __future__ import annotations

import os
import sys
from contextlib import closing
from functools import partial
from typing import TYPE_CHECKING, Annotated, NamedTuple

import typer

from scaler.cli.options import Cluster, Format
from scaler.cli.output.report import Output, reporting

if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Iterator, Sequence
    from typing import Any

    from rich.console import RenderableType

    from scaler.cli.output.report import Report
    from scaler.errors import ScalerError
    from scaler.model.base import Value
    from scaler.model.cloud_cluster import CloudCluster
    from scaler.plan.health import Problem

_EPILOG = """Examples:

scaler status --cluster prod

scaler status --cluster prod --watch --every 10

scaler status --cluster prod --output json"""


class Snapshot(NamedTuple):
    """The status of a cluster at one moment: a screen for people, data for programs, and the command's error."""

    screen: Callable[[], RenderableType]
    data: dict[str, Any]
    error: ScalerError | None = None


def status(
    cluster: Cluster,
    watch: Annotated[bool, typer.Option("--watch", "-w", help="Refresh until Ctrl-C.")] = False,
    every: Annotated[float, typer.Option(min=1, metavar="SECONDS", help="Seconds between two refreshes.")] = 5,
    output: Format = Output.text,
) -> None:
    """Show the health of a cluster.

    The answer takes at most ten seconds, even if parts of the cluster are down. Nothing is changed.

    Exit code 0: healthy, perhaps with warnings. 4: unhealthy, or partly unknown. 7: no answer.
    """
    with reporting("status", output) as report:
        from scaler.app.inventories import read_managed

        managed = read_managed(cluster)
        with closing(_pools(managed, every) if managed else _hosts(cluster, every)) as snapshots:
            if watch:
                _watch(report, snapshots)
                return
            one = next(snapshots)
            report.result(one.data, lambda: _show(one), one.error)


def _pools(known: CloudCluster, every: float) -> Generator[Snapshot]:
    """Yield snapshots of a managed cluster, with a pause of ``every`` seconds."""
    from scaler.cli.output.pool_outcome import view
    from scaler.cloud.health import problems
    from scaler.cloud.session import CloudSession
    from scaler.cloud.status import collect, error

    session = CloudSession(known)
    while True:
        seen = collect(session)
        found = problems(seen)
        yield Snapshot(partial(view, seen, found), _data(seen, found), error(seen, found))
        session.clock.sleep(every)


def _hosts(cluster: str, every: float) -> Generator[Snapshot]:
    """Yield snapshots of a self-managed cluster; its inventory is read again when it has changed."""
    from scaler.app.session import opened, read_cluster
    from scaler.app.status import changed, collect, error
    from scaler.cli.output.status_view import view
    from scaler.plan.health import problems

    with opened(read_cluster(cluster)) as session:
        while True:
            seen = collect(session)
            found = problems(seen)
            yield Snapshot(partial(view, seen, found), _data(seen, found), error(seen, found))
            session.clock.sleep(every)
            if changed(session.cluster):
                session.cluster = read_cluster(cluster)


def _data(seen: Value, found: Sequence[Problem]) -> dict[str, Any]:
    return {**seen.model_dump(mode="json"), "problems": [problem.model_dump(mode="json") for problem in found]}


def _watch(report: Report, snapshots: Iterator[Snapshot]) -> None:
    """Show each snapshot until Ctrl-C, or until the reader closes the pipe; neither is an error."""
    try:
        if report.output is Output.text and sys.stdout.isatty():
            _redraw(snapshots)
        for each in snapshots:
            _print(report, each)
            if not report.heard:
                return
    except KeyboardInterrupt:
        return
    except BrokenPipeError:
        # Otherwise, writing the buffered rest would fail again when the program ends.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def _redraw(snapshots: Iterator[Snapshot]) -> None:
    from rich.live import Live

    from scaler.cli.output.console import out

    with Live(console=out(soft_wrap=False), auto_refresh=False, vertical_overflow="visible") as live:
        for each in snapshots:
            live.update(each.screen(), refresh=True)


def _show(snapshot: Snapshot) -> None:
    from scaler.cli.output.console import out

    out().print(snapshot.screen())


def _print(report: Report, snapshot: Snapshot) -> None:
    from scaler.cli.output.console import text

    if report.output is Output.text:
        sys.stdout.write(text(snapshot.screen()))
        sys.stdout.flush()
    else:
        report.line(report.envelope(snapshot.data, snapshot.error))


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("status", epilog=_EPILOG)(status)
